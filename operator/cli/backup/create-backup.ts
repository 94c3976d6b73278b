/**
 * `pika backup create`: asks the manager for a named backup. By default, it returns once the backup's point in time is fixed.
 * With `--wait`, it returns once the backup can be restored.
 * Writes made after the command returns are never in the backup.
 */

import { randomUUID } from "node:crypto";
import { delay } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import type { BackupRequest, BackupStatus, NamedBackup, NamedBackupsReply } from "../../../node/meta/api/backup-api.ts";
import type { StatusReply } from "../../../node/meta/api/manager-api.ts";
import type { StepDeps } from "../steps/at-epoch.ts";
import { listCaveats } from "./backup-caveats.ts";

export interface NamedBackupSource {
  status(): Promise<Pick<StatusReply, "backup">>;
  createBackup(request: BackupRequest): Promise<NamedBackup>;
  backups(): Promise<Pick<NamedBackupsReply, "backups">>;
  deleteBackup(name: string): Promise<unknown>;
}

interface Progress {
  readonly backup: NamedBackup;
  readonly archive: BackupStatus | undefined;
  /** Why the backup is still pending, or has failed. */
  readonly cause: string | undefined;
  /**
   * `waitedMs` is the time since the backup was requested.
   * `failingMs` is how long the managers or the archiver have been failing without interruption.
   */
  readonly waitedMs: number;
  readonly failingMs: number;
}

const POLL_MS = 250;
/** `--wait` ends when the managers or the archiver have been failing for this long. */
const FAILING_TIMEOUT_MS = 60_000;
/**
 * How long `backup create` without `--wait` waits for the manager to record the backup's point in time.
 * This is long enough to outlast a failover.
 */
const RECORD_MS = 30_000;
/** How long `backup create` without `--wait` waits for a healthy archiver to store the backup or report a name conflict. */
const STORE_MS = 10_000;
const TRANSIENT_CODES: readonly unknown[] = ["ManagerUnavailable", "NoLeader", "StoreUnavailable", "ManagerSettling"];

/**
 * Runs `pika backup create`. If the manager refuses the request, its error is passed on.
 * @throws OperatingError `BackupFailed` if the backup fails, or `BackupPending` if the wait times out.
 */
export async function runCreateBackup(
  source: NamedBackupSource,
  options: { readonly name: string; readonly tables: readonly string[]; readonly waits: boolean },
  deps: StepDeps,
): Promise<void> {
  const { name, tables, waits } = options;
  const { output } = deps;
  const { backup: archive } = await source.status();
  if (archive === undefined) throw new OperatingError("NotSupported", "this cluster has no backup: set spec.backup");
  const request = { id: randomUUID(), name, ...(tables.length > 0 && { tables: [...new Set(tables)] }) };
  const isOver = ({ backup, archive, waitedMs, failingMs }: Progress): boolean => {
    if (waits) return failingMs >= FAILING_TIMEOUT_MS;
    if (backup.recordedMs === undefined) return waitedMs >= RECORD_MS;
    return archive?.health === "failing" || waitedMs >= STORE_MS;
  };
  const first = { backup: await source.createBackup(request), archive };
  const { backup, cause } = await follow(source, { ...first, isOver }, deps).finally(() => output.status(""));
  if (backup.state === "failed")
    throw new OperatingError("BackupFailed", `backup ${name} has failed: ${cause ?? "see the archiver's log"}`);
  const time = formatTime(backup.timeMs);
  const why = cause ?? "the archiver has not stored it yet";
  if (backup.state === "ready") {
    output.line(`backup ${name} is ready: it restores ${time}, from ${formatBytes(backup.sizeBytes ?? 0)}`);
  } else if (backup.recordedMs === undefined) {
    throw await withdrawLateBackup(source, name, why);
  } else if (waits) {
    throw new OperatingError("BackupPending", `backup ${name} is not ready, and stays requested: ${why}`);
  } else {
    output.line(`backup ${name} is requested; \`pika status\` shows when it is ready`);
    output.line(`its moment is ${time}, and no later write gets into it`);
    output.line(`warning: ${archive.health === "failing" ? "the backup is failing" : "it is not ready yet"}: ${why}`);
    output.line("it can still fail, for example if the archive has an earlier backup of this name");
  }
  for (const caveat of listCaveats(backup)) output.line(`note: ${caveat}`);
}

/**
 * Cancels a backup for which the manager has not recorded a point in time before the timeout. Returns the error to throw.
 * If the request stayed, it would later succeed, and back up a newer state than the user expects.
 */
export async function withdrawLateBackup(
  source: NamedBackupSource,
  name: string,
  cause: string,
): Promise<OperatingError> {
  const fate = await source.deleteBackup(name).then(
    () => "the request is withdrawn: try again, or pass --wait to take the first possible moment",
    () => `the request stays and would get a later moment: run \`pika backup delete ${name}\``,
  );
  return new OperatingError("BackupFailed", `the moment of backup ${name} cannot be recorded: ${cause}; ${fate}`);
}

/** Polls the manager until the backup has finished or `start.isOver` returns true. Returns the last progress. */
async function follow(
  source: NamedBackupSource,
  start: Pick<Progress, "backup" | "archive"> & { readonly isOver: (progress: Progress) => boolean },
  { clock, output, signal }: StepDeps,
): Promise<Progress> {
  const { id, name } = start.backup;
  const startMs = clock.monotonicMs();
  let { backup, archive } = start;
  let outage: string | undefined;
  for (let healthyAtMs = startMs; ;) {
    const nowMs = clock.monotonicMs();
    const isFailing = archive?.health === "failing" && backup.state === "pending";
    const isWaitingForArchive = backup.recordedMs !== undefined || backup.problem === undefined;
    const problem = isFailing && isWaitingForArchive ? archive?.problem : (backup.problem ?? archive?.problem);
    if (outage === undefined && archive !== undefined && !isFailing) healthyAtMs = nowMs;
    const cause = outage ?? (archive === undefined && !problem ? "spec.backup was removed" : problem?.message);
    const progress = { backup, archive, cause, waitedMs: nowMs - startMs, failingMs: nowMs - healthyAtMs };
    if (backup.state !== "pending" || start.isOver(progress)) return progress;
    output.status(`waiting for backup ${name}${cause === undefined ? "" : `: ${cause}`}`);
    await delay(clock, POLL_MS, signal);
    try {
      const found = (await source.backups()).backups.find((one) => one.id === id);
      // Fail if the manager no longer has the request. Sending it again would back up a later moment than the user asked for.
      if (found === undefined)
        throw new OperatingError(
          "BackupFailed",
          `the request for backup ${name} was deleted, or lost with the metadata`,
        );
      archive = (await source.status()).backup;
      backup = found;
      outage = undefined;
    } catch (error) {
      if (!TRANSIENT_CODES.includes(codeOf(error))) throw error;
      outage = messageOf(error);
    }
  }
}
