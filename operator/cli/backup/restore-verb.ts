/**
 * The command line of `pika restore`. The restore itself is injected as a dependency, because this layer may not import from the
 * top-level backup/ folder.
 */

import { type Command, InvalidArgumentError, Option } from "commander";
import { parseSize } from "../../../node/base/text/sizes.ts";
import { INTERNAL_DATABASE } from "../../../node/meta/tables/databases.ts";
import { EXPIRY_MODES, type ExpiryMode } from "../../../node/meta/tables/expiry-modes.ts";
import type { Variables } from "../local/supervisor.ts";
import { parseSeconds, parseTimeOption } from "../time-option.ts";
import { addVerb } from "../verb-groups.ts";
import {
  type ArchiveDeps,
  type ArchiveFlags,
  type ArchiveLocation,
  addArchiveOptions,
  findArchive,
  parseBackupName,
} from "./archive-flags.ts";

/** The options of a restore. An empty string means that the field is not set. */
export interface RestoreRequest extends ArchiveLocation {
  readonly table: string;
  readonly clusterId: string;
  /**
   * The id of the cluster that is restored into. Not set if the user has chosen a source cluster.
   * An archive can hold tables of the same name from several clusters.
   * If one of them comes from this cluster, the restore refuses to use the others.
   */
  readonly ownClusterId?: string | undefined;
  /**
   * The moment to restore, in a format of `parseTime`. At most one of `time` and `backup` is set.
   * The default is the latest moment.
   */
  readonly time: string;
  readonly backup: string;
  /**
   * Which clock `time` refers to: "table" for the timestamps in the table's log, or "store" for those of the object store that
   * holds the archive.
   * It is needed only if the two disagree, because one of the clocks was wrong.
   */
  readonly clock?: "table" | "store" | undefined;
  /** How the restore treats the expiries of keys. Defaults to "keep". */
  readonly expiries?: ExpiryMode | undefined;
  /**
   * Glob patterns for the keys to restore. If `match` or `database` is set, the restore is partial:
   * only the selected keys are restored, and the target keeps serving clients.
   */
  readonly match?: readonly string[] | undefined;
  readonly database?: number | undefined;
  /** Whether a restore with `match` or `database` overwrites existing keys in the target. */
  readonly replace?: boolean | undefined;
  /**
   * A restore that could not write all keys leaves its table closed to clients.
   * If this flag is set, the command opens such a table as it is, and restores nothing.
   */
  readonly acceptMissing?: boolean | undefined;
  readonly dryRun: boolean;
  /** Do nothing if a restore into the target has finished before. */
  readonly once: boolean;
  readonly scratchDir: string;
  /** The size limit of `scratchDir`. Defaults to the free space of its file system. */
  readonly scratchBytes?: number | undefined;
  /** How many seconds to retry while the store or the target is down. */
  readonly patience: number;
  /** The URL of the table to restore into. Undefined only in a dry run. */
  readonly targetUrl: string | undefined;
  /** The table to enter after the login, if the URL's user is `admin`. */
  readonly targetTable?: string | undefined;
  /** The value of PIKA_TARGET_PASSWORD. */
  readonly targetPassword: string | undefined;
  readonly targetPasswordFile: string;
  readonly targetCaFile: string;
  readonly targetTlsServerName: string;
  /** The files of a client certificate and its key. Either both are set, or neither. */
  readonly targetCertFile?: string | undefined;
  readonly targetKeyFile?: string | undefined;
}

/** The part of a request that chooses the archive and the moment. */
export type RestoreChoice = ArchiveLocation &
  Pick<RestoreRequest, "table" | "clusterId" | "ownClusterId" | "time" | "backup" | "clock" | "patience">;

export interface RestoreFunctions extends ArchiveDeps {
  readonly runRestore: (request: RestoreRequest) => Promise<void>;
}

interface RestoreVerbDeps extends RestoreFunctions {
  readonly environment: Variables;
}

type RestoreFlags = ArchiveFlags &
  Partial<RestoreRequest> & { readonly scratchSize?: number } & Pick<
    RestoreRequest,
    "table" | "dryRun" | "once" | "patience"
  >;

export const DEFAULT_PATIENCE_SECONDS = 120;

const RESTORE_HELP = `
Without --match and --database, the target table must have no keys, and is closed to clients meanwhile.
It is named as the user: redis://orders@host:9221, or redis://orders:any@host:9221 if it has no password.
Exit codes: 0 the table is restored, 1 a failure that may pass, 2 a failure that needs another command or archive,
3 with --match or --database: the target has refused some keys, and has all others.
After Ctrl-C or exit code 1, the same command resumes the restore of a whole table.`;

export function addRestore(program: Command, deps: RestoreVerbDeps): void {
  const command = addVerb(program, "restore", "data")
    .description(
      "restore an archived table into an empty table, or some of its keys into a live one, as of a time or a backup",
    )
    .argument("[target]", "redis[s]://[user[:password]@]host[:port]; optional with --dry-run")
    .requiredOption("--table <name>", "name of the table in the archive");
  addRestoreOptions(command)
    .option(
      "--own-cluster-id <id>",
      "the target's cluster; if the archive has its table of that name, a moment of another cluster is refused",
    )
    .addOption(
      new Option("--once", "do nothing if a restore into the target has finished before")
        .default(false)
        .conflicts("acceptMissing"),
    );
  addArchiveOptions(command)
    .option("--scratch-dir <dir>", "directory for temporary data (default: the system's)")
    .option(
      "--scratch-size <size>",
      "room that the directory may take, such as 20Gi (default: its free space)",
      parseRoom,
    )
    .option("--target-table <name>", "the table to restore into, if the URL's user is admin", parseTableName)
    .option("--target-password-file <file>", "the target's password; or set PIKA_TARGET_PASSWORD")
    .option("--target-ca-file <file>", "CA certificates (PEM) for a rediss:// target, instead of the system's")
    .option(
      "--target-tls-server-name <name>",
      "host name to verify the target's certificate against, instead of the URL's",
    )
    .option("--target-cert-file <file>", "client certificate (PEM) for a rediss:// target that requires one")
    .option("--target-key-file <file>", "private key (PEM) of that certificate")
    .addHelpText("after", RESTORE_HELP)
    // Usage errors echo the arguments, so mask the credentials in URLs.
    .configureOutput({ outputError: (text, write) => write(text.replaceAll(/\/\/.*@/g, "//…@")) })
    .action(async (url: string | undefined, flags: RestoreFlags) => {
      if (url === undefined && !flags.dryRun) command.error("error: missing required argument 'target'");
      checkRestoreFlags(command, flags);
      await deps.runRestore({
        ...(await findArchive(flags.acceptMissing ? { url: "", ...flags } : flags, deps)),
        table: flags.table,
        clusterId: flags.clusterId ?? "",
        ownClusterId: flags.ownClusterId,
        time: flags.time ?? "",
        backup: flags.backup ?? "",
        clock: flags.clock,
        expiries: flags.expiries,
        match: flags.match,
        database: flags.database,
        replace: flags.replace,
        acceptMissing: flags.acceptMissing,
        dryRun: flags.dryRun,
        once: flags.once,
        scratchDir: flags.scratchDir ?? "",
        scratchBytes: flags.scratchSize,
        patience: flags.patience,
        targetUrl: url,
        targetTable: flags.targetTable,
        targetPassword: deps.environment.PIKA_TARGET_PASSWORD,
        targetPasswordFile: flags.targetPasswordFile ?? "",
        targetCaFile: flags.targetCaFile ?? "",
        targetTlsServerName: flags.targetTlsServerName ?? "",
        targetCertFile: flags.targetCertFile,
        targetKeyFile: flags.targetKeyFile,
      });
    });
}

/** Adds the options that `pika restore` and `kubectl pika restore` share. */
export function addRestoreOptions(command: Command): Command {
  addMomentOptions(command)
    .addOption(
      new Option(
        "--expiries <mode>",
        "keep expiries as they are, shift them by the time since the moment, or drop them",
      )
        .choices(EXPIRY_MODES)
        .default("keep"),
    )
    .option("--dry-run", "print which moment would be restored, and write nothing", false);
  addKeyOptions(command);
  return command.addOption(
    new Option("--patience <seconds>", "how long to retry while the store or the target is down")
      .argParser(parseSeconds)
      .default(DEFAULT_PATIENCE_SECONDS),
  );
}

/** The values of the options that `addRestoreOptions` adds. */
export type SharedRestoreFlags = Pick<RestoreRequest, "dryRun" | "patience"> &
  Partial<
    Pick<RestoreRequest, "time" | "clock" | "backup" | "expiries" | "match" | "database" | "replace" | "acceptMissing">
  >;

/** Ends the command with a usage error if the shared options contradict each other. */
export function checkRestoreFlags(command: Command, flags: SharedRestoreFlags): void {
  if (flags.clock !== undefined && flags.time === undefined) command.error("error: option '--clock' needs '--time'");
}

function addMomentOptions(command: Command): Command {
  return command
    .addOption(
      new Option("--time <time>", 'moment to restore, such as 2026-12-27T09:30:00Z or "10m ago" (default: the latest)')
        .argParser(checkTime)
        .conflicts("backup"),
    )
    .addOption(
      new Option(
        "--clock <whose>",
        "after a wrong clock: whether --time is the time of the table's log or of the store",
      ).choices(["table", "store"]),
    )
    .option("--backup <name>", "named backup to restore", parseBackupName);
}

function addKeyOptions(command: Command): void {
  command
    .option("--match <pattern>", "restore only the keys that match, as in KEYS; can be repeated", addPattern)
    .option("--database <number>", "restore only the keys of this database", parseDatabase)
    .option("--replace", "with --match or --database: overwrite the keys that the target has")
    .addOption(
      new Option(
        "--accept-missing",
        "open a target whose restore has ended with refused keys, without those keys",
      ).conflicts(["match", "database", "replace", "dryRun"]),
    );
}

/** Collects the values of a repeated `--match`. A value is not split, because keys may contain commas and spaces. */
function addPattern(pattern: string, previous: readonly string[] = []): readonly string[] {
  return [...previous, pattern];
}

/**
 * Validates `--time`, and returns it unparsed. A resumed restore checks that it has the same `--time` as the first attempt.
 * It must compare the text, because a relative time such as "10m ago" parses differently each time.
 */
function checkTime(text: string): string {
  parseTimeOption(text);
  return text;
}

/** A number must be refused, because SELECT would take it for a database of the table `default`. */
function parseTableName(text: string): string {
  if (/^[a-z][-a-z0-9]*$/.test(text)) return text;
  throw new InvalidArgumentError("expected the name of a table, such as orders.");
}

function parseDatabase(text: string): number {
  if (/^\d{1,2}$/.test(text) && Number(text) < INTERNAL_DATABASE) return Number(text);
  throw new InvalidArgumentError(`expected a number from 0 to ${INTERNAL_DATABASE - 1}.`);
}

export function parseRoom(text: string): number {
  const sizeBytes = parseSize(text);
  if (sizeBytes === undefined) throw new InvalidArgumentError("expected a size such as 500Mi or 20Gi.");
  return sizeBytes;
}
