/**
 * The command lines of `pika backup list`, `pika backup verify` and `pika backup create`.
 * bin/pika.ts injects the code that reads archives, because this layer may not import from the top-level backup/ folder.
 */

import { type Command, Option } from "commander";
import type { StatusReply } from "../../../node/meta/api/manager-api.ts";
import {
  addClusterOptions,
  type ClusterFlags,
  clusterName,
  collect,
  findManagers,
  type ManagerAccess,
} from "../cluster-flags.ts";
import type { StepDeps } from "../steps/at-epoch.ts";
import { addVerb } from "../verb-groups.ts";
import {
  type ArchiveFlags,
  type ArchiveLocation,
  addArchiveOptions,
  findArchive,
  parseBackupName,
} from "./archive-flags.ts";
import type { NamedBackupSource } from "./create-backup.ts";
import { addDelete, type DeleteVerbDeps } from "./delete-verb.ts";
import { addHistory, type HistoryFunctions } from "./history-verb.ts";
import type { BackupRequests } from "./withdraw-backup.ts";

export interface ArchiveQuery {
  readonly location: ArchiveLocation;
  readonly table?: string | undefined;
  readonly clusterId?: string | undefined;
  readonly isJson: boolean;
}

type ArchiveStatus = Pick<StatusReply, "clusterId" | "backup">;

export interface VerifyQuery extends ArchiveQuery {
  /** Reads the cluster's backup status. Absent if the flags select no cluster. @throws OperatingError if no manager answers. */
  readonly readStatus?: (() => Promise<ArchiveStatus>) | undefined;
}

/** `unknown` means that no damage was found, but that a part of the check was not possible. */
export type VerifyResult = "intact" | "damaged" | "unknown";

const VERIFY_EXIT_CODES = { intact: 0, damaged: 1, unknown: 3 } as const satisfies Record<VerifyResult, number>;

export interface BackupFunctions extends Pick<DeleteVerbDeps, "deleteBackup">, HistoryFunctions {
  readonly listBackups: (query: ArchiveQuery) => Promise<void>;
  readonly verifyBackups: (query: VerifyQuery) => Promise<VerifyResult>;
}

interface BackupVerbDeps extends BackupFunctions, StepDeps {
  readonly connectManagers: (
    access: ManagerAccess,
  ) => { status(): Promise<ArchiveStatus> } & BackupRequests & NamedBackupSource;
  readonly setExitCode: (code: number) => void;
}

interface QueryFlags extends ArchiveFlags {
  readonly table?: string;
  readonly output: string;
}

export function addBackup(program: Command, deps: BackupVerbDeps): void {
  const group = addVerb(program, "backup", "data").description(
    "create, list, verify and delete backups, or run the archiver",
  );
  addCreate(group, deps);
  addDelete(group, deps);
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
  addQuery("verify", "read an archive and check it; exits with 1 for damage, and with 3 if no cluster confirms its end")
    .addOption(
      new Option(
        "--manager <url>",
        "managers that know how far the archive should reach (default: the local cluster's)",
      )
        .argParser(collect)
        .default([]),
    )
    .option("--secret-file <file>", "file with the cluster's secret or its read-only token; required with --manager")
    .option("--inner-tls-dir <dir>", "directory with the internal TLS files, for --manager https://…")
    .action(async (flags: QueryFlags & Omit<ClusterFlags, "caFile">) => {
      // Do not use --ca-file for the connection to the managers. In this verb, it is the CA of the archive's store.
      const { caFile: _caFile, ...cluster } = flags;
      const named = flags.manager.length > 0 ? findManagers(undefined, cluster) : undefined;
      const readStatus = async () => await deps.connectManagers(named ?? findManagers(flags.cluster, cluster)).status();
      const hasCluster = named !== undefined || flags.url === undefined;
      const result = await deps.verifyBackups({ ...(await queryOf(flags)), ...(hasCluster && { readStatus }) });
      deps.setExitCode(VERIFY_EXIT_CODES[result]);
    });
  addHistory(group, deps);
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
