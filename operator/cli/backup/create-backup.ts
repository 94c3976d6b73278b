/** `pika backup create`: asks the manager for a named backup, and can wait until its moment is restorable. */

import { randomUUID } from "node:crypto";
import { delay } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { BackupRequest, NamedBackup } from "../../../node/meta/api/backup-api.ts";
import type { StatusReply } from "../../../node/meta/api/manager-api.ts";
import type { StepDeps } from "../steps/at-epoch.ts";
import { formatTime } from "./backup-status.ts";

export interface NamedBackupSource {
  status(): Promise<Pick<StatusReply, "backup">>;
  createBackup(request: BackupRequest): Promise<NamedBackup>;
}

const POLL_MS = 250;
/** A wait ends when the managers or the archiver have been failing for this long. */
const PATIENCE_MS = 60_000;
const PASSING: readonly unknown[] = ["ManagerUnavailable", "NoLeader", "StoreUnavailable", "ManagerSettling"];

/** @throws OperatingError the manager's refusal, `BackupFailed`, or `BackupPending` if the wait was given up. */
export async function runCreateBackup(
  source: NamedBackupSource,
  options: { readonly name: string; readonly tables: readonly string[]; readonly waits: boolean },
  deps: StepDeps,
): Promise<void> {
  const { name, tables, waits } = options;
  const { backup: archive } = await source.status();
  if (archive === undefined)
    throw new OperatingError("NotSupported", "this cluster has no backup: set spec.backup, which needs version 0.3.0");
  const request = { id: randomUUID(), name, ...(tables.length > 0 && { tables: [...new Set(tables)] }) };
  let backup = await source.createBackup(request);
  if (waits) backup = await untilFinished(source, request, deps).finally(() => deps.output.status(""));
  if (backup.state === "failed")
    throw new OperatingError(
      "BackupFailed",
      `backup ${name} has failed: ${backup.problem?.message ?? "see the archiver's log"}`,
    );
  if (backup.state === "ready") {
    deps.output.line(
      `backup ${name} is ready: it restores ${formatTime(backup.timeMs)}, from ${formatBytes(backup.sizeBytes ?? 0)}`,
    );
    return;
  }
  deps.output.line(`backup ${name} is requested; \`pika status\` shows when it is ready`);
  if (archive.health === "failing") deps.output.line(`warning: the backup is failing: ${archive.problem?.message}`);
}

/** The same request again returns its state. */
async function untilFinished(source: NamedBackupSource, request: BackupRequest, deps: StepDeps): Promise<NamedBackup> {
  const { clock, output, signal } = deps;
  for (let wellMs = clock.monotonicMs(); ; await delay(clock, POLL_MS, signal)) {
    let cause: string | undefined;
    try {
      const backup = await source.createBackup(request);
      if (backup.state !== "pending") return backup;
      const { backup: archive } = await source.status();
      cause = (archive?.health === "failing" ? archive.problem : (backup.problem ?? archive?.problem))?.message;
      if (archive !== undefined && archive.health !== "failing") wellMs = clock.monotonicMs();
    } catch (error) {
      if (!PASSING.includes(codeOf(error))) throw error;
      cause = messageOf(error);
    }
    output.status(`waiting for backup ${request.name}${cause === undefined ? "" : `: ${cause}`}`);
    if (clock.monotonicMs() - wellMs < PATIENCE_MS) continue;
    const text = `backup ${request.name} is not ready, and stays requested: ${cause ?? "spec.backup was removed"}`;
    throw new OperatingError("BackupPending", text);
  }
}
