/**
 * The command lines of `pika backup list`, `pika backup verify` and `pika backup create`.
 * The code that reads archives is in backup/, above this layer, so the program hands it in.
 */

import { type Command, Option } from "commander";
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

export interface BackupFunctions extends Pick<DeleteVerbDeps, "deleteBackup">, HistoryFunctions {
  readonly listBackups: (query: ArchiveQuery) => Promise<void>;
  /** Whether the archive is intact. */
  readonly verifyBackups: (query: ArchiveQuery) => Promise<boolean>;
}

interface BackupVerbDeps extends BackupFunctions, StepDeps {
  readonly connectManagers: (access: ManagerAccess) => BackupRequests & NamedBackupSource;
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
  addQuery("verify", "read an archive and check it; exits with 1 if an object is missing or damaged").action(
    async (flags: QueryFlags) => {
      if (!(await deps.verifyBackups(await queryOf(flags)))) deps.setExitCode(1);
    },
  );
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
