/** The command line of `pika backup delete`. */

import { type Command, Option } from "commander";
import { OperatingError } from "../../../node/base/errors.ts";
import { collect, findManagers, type ManagerAccess } from "../cluster-flags.ts";
import type { StepDeps } from "../steps/at-epoch.ts";
import {
  type ArchiveDeps,
  type ArchiveFlags,
  type ArchiveLocation,
  addArchiveOptions,
  findArchive,
  parseBackupName,
} from "./archive-flags.ts";
import { type BackupRequests, withdrawBackup } from "./withdraw-backup.ts";

export interface BackupDeletion {
  readonly location: ArchiveLocation;
  readonly name: string;
  /** The id of the cluster that made the backup. It can be omitted if only one cluster in the archive has a backup of this name. */
  readonly clusterId?: string | undefined;
  /**
   * Whether the manager knew a backup of this name. If so, the deletion succeeds even if the backup is not in the archive, where
   * it may not have arrived yet.
   */
  readonly wasRequested: boolean;
  /** Whether the managers, or the manifests of a stopped local cluster, have confirmed that no PikaBackup holds the backup. */
  readonly isReleased: boolean;
}

export interface DeleteVerbDeps extends ArchiveDeps, StepDeps {
  readonly connectManagers: (access: ManagerAccess) => BackupRequests;
  readonly deleteBackup: (deletion: BackupDeletion) => Promise<void>;
}

interface DeleteFlags extends ArchiveFlags {
  readonly manager: string[];
  readonly secretFile?: string;
  readonly innerTlsDir?: string;
  readonly ignoreMissing: boolean;
}

const HELP = `
With --url and without --manager, no cluster can say whether the backup is held.
The command then refuses if that cluster has written to the archive in the last five minutes.`;

export function addDelete(group: Command, deps: DeleteVerbDeps): void {
  const command = group
    .command("delete")
    .description("delete a named backup and free its name; retention then deletes what only that backup needed")
    .argument("<name>", "name of the backup", parseBackupName)
    .option("--ignore-missing", "succeed if the archive has no such backup", false);
  addArchiveOptions(command)
    .addOption(
      new Option("--manager <url>", "manager URLs of a cluster that is not local").argParser(collect).default([]),
    )
    .option("--secret-file <file>", "file with the cluster's secret; required with --manager")
    .option("--inner-tls-dir <dir>", "directory with the internal TLS files, for --manager https://…")
    .addHelpText("after", HELP)
    .action(async (name: string, flags: DeleteFlags) => {
      if (flags.manager.length > 0 && flags.url === undefined)
        throw new OperatingError("MissingOption", "--manager also needs --url, the cluster's archive");
      const location = await findArchive(flags, deps);
      const answer = await askCluster(name, flags, deps);
      await deps.deleteBackup({ location, name, ...answer, wasRequested: answer.wasRequested || flags.ignoreMissing });
    });
}

async function askCluster(
  name: string,
  flags: DeleteFlags,
  deps: DeleteVerbDeps,
): Promise<Pick<BackupDeletion, "clusterId" | "wasRequested" | "isReleased">> {
  // Do not use --ca-file for the connection to the managers. In this verb, it is the CA of the archive's store.
  const { caFile: _caFile, ...ofCluster } = flags;
  const withdraw = async (cluster?: string) => {
    const managers = deps.connectManagers(findManagers(cluster, ofCluster));
    return { ...(await withdrawBackup(managers, name, deps)), isReleased: true };
  };
  const unasked = { clusterId: flags.clusterId, wasRequested: false, isReleased: false };
  if (flags.manager.length > 0) {
    if (flags.clusterId === undefined) return await withdraw();
    throw new OperatingError("InvalidOption", "--manager names the cluster, so remove --cluster-id");
  }
  if (flags.url !== undefined) return unasked;
  const local = (await import("./local-archive.ts")).findLocalArchive(flags.dataDir, flags.cluster).cluster;
  if ((flags.clusterId ?? local.id) !== local.id) return unasked;
  if (local.heldNames.includes(name)) {
    const remedy = `remove it from the manifests, and run ${local.state.commandFor("apply")} first`;
    throw new OperatingError("NameInUse", `backup ${name} is held by a PikaBackup: ${remedy}`);
  }
  if (local.state.readRecord() !== undefined) return await withdraw(local.name);
  // A cluster without an id has never run, so the backup is another cluster's.
  return { ...unasked, clusterId: local.id, isReleased: local.id !== undefined };
}
