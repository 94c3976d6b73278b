/**
 * The command lines of `pika backup list`, `pika backup verify`, `pika backup create` and `pika restore`.
 * The code that reads archives is in backup/, above this layer, so the program hands it in.
 */

import { type Command, InvalidArgumentError, Option } from "commander";
import { z } from "zod";
import { backupNameSchema } from "../../../node/meta/api/backup-api.ts";
import { parseClusterId } from "../../../node/meta/ids.ts";
import {
  addClusterOptions,
  type ClusterFlags,
  clusterName,
  collect,
  dataDir,
  findManagers,
  type ManagerAccess,
} from "../cluster-flags.ts";
import type { Variables } from "../local/supervisor.ts";
import type { StepDeps } from "../steps/at-epoch.ts";
import { addVerb } from "../verb-groups.ts";
import type { NamedBackupSource } from "./create-backup.ts";

/** Where an archive is. "" is not set. */
export interface ArchiveLocation {
  readonly url: string;
  readonly endpoint: string;
  readonly region: string;
  readonly caFile: string;
}

export interface ArchiveQuery {
  readonly location: ArchiveLocation;
  readonly table?: string | undefined;
  readonly clusterId?: string | undefined;
  readonly isJson: boolean;
}

/** "" is not set. */
export interface RestoreRequest extends ArchiveLocation {
  readonly table: string;
  readonly clusterId: string;
  /** RFC 3339. At most one of `time` and `backup` is set. Neither: the latest moment. */
  readonly time: string;
  readonly backup: string;
  readonly dryRun: boolean;
  /** Do nothing if a restore into the target has finished before. */
  readonly once: boolean;
  readonly scratchDir: string;
  /** Seconds. */
  readonly patience: number;
  /** Undefined only in a dry run. */
  readonly targetUrl: string | undefined;
  /** From the environment. */
  readonly targetPassword: string | undefined;
  readonly targetPasswordFile: string;
  readonly targetCaFile: string;
  readonly targetTlsServerName: string;
  /** A client certificate and its key; both or neither. */
  readonly targetCertFile?: string | undefined;
  readonly targetKeyFile?: string | undefined;
}

export interface BackupFunctions {
  readonly listBackups: (query: ArchiveQuery) => Promise<void>;
  /** Whether the archive is intact. */
  readonly verifyBackups: (query: ArchiveQuery) => Promise<boolean>;
  readonly runRestore: (request: RestoreRequest) => Promise<void>;
  /** Changes this process's environment, from which the S3 client takes its credentials. */
  readonly setVariables: (variables: Variables) => void;
}

interface BackupVerbDeps extends BackupFunctions, StepDeps {
  readonly connectManagers: (access: ManagerAccess) => NamedBackupSource;
  readonly environment: Variables;
  readonly setExitCode: (code: number) => void;
}

interface ArchiveFlags extends Partial<ArchiveLocation> {
  readonly dataDir: string;
  readonly cluster?: string;
  readonly clusterId?: string;
}

interface QueryFlags extends ArchiveFlags {
  readonly table?: string;
  readonly output: string;
}

type RestoreFlags = ArchiveFlags &
  Partial<RestoreRequest> &
  Pick<RestoreRequest, "table" | "dryRun" | "once" | "patience">;

const DEFAULT_PATIENCE_SECONDS = 120;

const ARCHIVE_HELP = `
Without --url, the archive and its credentials are those of spec.backup of the local cluster, which need not be running.
Otherwise credentials come from the AWS configuration, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.`;

const RESTORE_HELP = `
The target table must have no keys. It is named as the user: redis://orders@host:9221, or redis://orders:any@host:9221 if it has no password.
Exit codes: 0 the table is restored, 1 a failure that may pass, 2 a failure that needs another command or archive.
After Ctrl-C or exit code 1, run the same command again to resume.`;

export function addBackup(program: Command, deps: BackupVerbDeps): void {
  const group = addVerb(program, "backup", "data").description("create, list and verify backups, or run the archiver");
  addCreate(group, deps);
  const addQuery = (name: string, description: string) =>
    addArchiveOptions(group.command(name).description(description))
      .option("--table <name>", "only this table")
      .addOption(new Option("-o, --output <format>", "output format").choices(["text", "json"]).default("text"));
  const queryOf = async (flags: QueryFlags): Promise<ArchiveQuery> => ({
    location: await findArchive(flags, deps),
    table: flags.table,
    clusterId: flags.clusterId,
    isJson: flags.output === "json",
  });
  addQuery("list", "show the tables, restorable windows and named backups in an archive").action(
    async (flags: QueryFlags) => await deps.listBackups(await queryOf(flags)),
  );
  addQuery("verify", "read an archive and check it; exits with 1 if an object is missing or damaged").action(
    async (flags: QueryFlags) => {
      if (!(await deps.verifyBackups(await queryOf(flags)))) deps.setExitCode(1);
    },
  );
}

function addCreate(group: Command, deps: BackupVerbDeps): void {
  addClusterOptions(
    group
      .command("create")
      .description("give the present moment a name in the archive; it is kept until retention passes it")
      .argument("<name>", "lower-case letters, digits, '.' and '-'", parseBackupName)
      .option("--table <name>", "a table of the backup; can be repeated (default: all archived tables)", collect)
      .option("--wait", "wait until the backup can be restored", false)
      .addOption(clusterName()),
  ).action(async (name: string, flags: ClusterFlags & { cluster?: string; table?: string[]; wait: boolean }) => {
    const { runCreateBackup } = await import("./create-backup.ts");
    const source = deps.connectManagers(findManagers(flags.cluster, flags));
    await runCreateBackup(source, { name, tables: flags.table ?? [], waits: flags.wait }, deps);
  });
}

export function addRestore(program: Command, deps: BackupVerbDeps): void {
  const command = addVerb(program, "restore", "data")
    .description(
      "restore an archived table into an empty table: at a point in time, a named backup or the latest moment",
    )
    .argument("[target]", "redis[s]://[user[:password]@]host[:port]; optional with --dry-run")
    .requiredOption("--table <name>", "name of the table in the archive")
    .addOption(
      new Option("--time <time>", "moment to restore, such as 2026-12-27T09:30:00Z (default: the latest)")
        .argParser(parseTime)
        .conflicts("backup"),
    )
    .option("--backup <name>", "named backup to restore", parseBackupName)
    .option("--dry-run", "print which moment would be restored, and write nothing", false)
    .option("--once", "do nothing if a restore into the target has finished before", false);
  addArchiveOptions(command)
    .option("--scratch-dir <dir>", "directory for temporary data (default: the system's)")
    .addOption(
      new Option("--patience <seconds>", "how long to retry while the store or the target is down")
        .argParser(parseSeconds)
        .default(DEFAULT_PATIENCE_SECONDS),
    )
    .option("--target-password-file <file>", "the target's password; or set PIKA_TARGET_PASSWORD")
    .option("--target-ca-file <file>", "CA certificates (PEM) for a rediss:// target, instead of the system's")
    .option(
      "--target-tls-server-name <name>",
      "host name to verify the target's certificate against, instead of the URL's",
    )
    .option("--target-cert-file <file>", "client certificate (PEM) for a rediss:// target that requires one")
    .option("--target-key-file <file>", "private key (PEM) of that certificate")
    .addHelpText("after", RESTORE_HELP)
    // The errors of the command line repeat what was typed.
    .configureOutput({ outputError: (text, write) => write(text.replaceAll(/\/\/.*@/g, "//…@")) })
    .action(async (url: string | undefined, flags: RestoreFlags) => {
      if (url === undefined && !flags.dryRun) command.error("error: missing required argument 'target'");
      await deps.runRestore({
        ...(await findArchive(flags, deps)),
        table: flags.table,
        clusterId: flags.clusterId ?? "",
        time: flags.time ?? "",
        backup: flags.backup ?? "",
        dryRun: flags.dryRun,
        once: flags.once,
        scratchDir: flags.scratchDir ?? "",
        patience: flags.patience,
        targetUrl: url,
        targetPassword: deps.environment.PIKA_TARGET_PASSWORD,
        targetPasswordFile: flags.targetPasswordFile ?? "",
        targetCaFile: flags.targetCaFile ?? "",
        targetTlsServerName: flags.targetTlsServerName ?? "",
        targetCertFile: flags.targetCertFile,
        targetKeyFile: flags.targetKeyFile,
      });
    });
}

function addArchiveOptions(command: Command): Command {
  return command
    .option("--url <url>", "the archive: s3://bucket/prefix or file:///directory")
    .option("--endpoint <url>", "URL of an S3 server other than AWS")
    .option("--region <name>", "region of the bucket (default: that of the AWS configuration)")
    .option("--ca-file <file>", "CA certificates (PEM) that verify the endpoint")
    .option("--cluster-id <id>", "id of the archived cluster, if the archive has several", parseId)
    .addOption(dataDir())
    .addOption(
      new Option("--cluster <name>", "name of a local cluster; required if there are several").conflicts("url"),
    )
    .addHelpText("after", ARCHIVE_HELP);
}

/** A flag overrides the same setting of the local cluster. */
async function findArchive(flags: ArchiveFlags, deps: BackupVerbDeps): Promise<ArchiveLocation> {
  let base: ArchiveLocation = { url: flags.url ?? "", endpoint: "", region: "", caFile: "" };
  if (flags.url === undefined) {
    const local = (await import("./local-archive.ts")).findLocalArchive(flags.dataDir, flags.cluster);
    deps.setVariables(local.variables);
    base = local;
  }
  const { endpoint = base.endpoint, region = base.region, caFile = base.caFile } = flags;
  return { url: base.url, endpoint, region, caFile };
}

export function parseBackupName(text: string): string {
  if (backupNameSchema.safeParse(text).success) return text;
  throw new InvalidArgumentError(
    "expected at most 200 lower-case letters, digits, '.' and '-', with a letter or digit at each end.",
  );
}

/** A time without a zone is refused, since a guess could restore the wrong hour. */
function parseTime(text: string): string {
  if (z.iso.datetime({ offset: true }).safeParse(text).success) return text;
  throw new InvalidArgumentError(
    "expected a time with seconds and a zone, such as 2026-12-27T09:30:00Z or 2026-12-27T10:30:00.250+01:00.",
  );
}

function parseId(text: string): string {
  if (parseClusterId(text) !== undefined) return text;
  throw new InvalidArgumentError("expected 32 lower-case hex digits, as `pika backup list` prints them.");
}

function parseSeconds(text: string): number {
  if (!/^\d{1,6}$/.test(text)) throw new InvalidArgumentError("expected a whole number of seconds.");
  return Number(text);
}
