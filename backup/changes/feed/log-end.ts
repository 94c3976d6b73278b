/** Finds a log object that covers every write that a table has acknowledged so far. It does so by taking a temporary named backup. */

import { randomUUID } from "node:crypto";
import { type Clock, delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { NamedBackupSource } from "../../../operator/cli/backup/create-backup.ts";
import { missingObject, readNamedBackup } from "../../archive/documents.ts";
import { readLogHeader } from "../../archive/log-reader.ts";
import { namedBackupKey, parseStamp, type Stamp } from "../../archive/names.ts";
import type { LogHeader } from "../../archive/objects.ts";
import type { ObjectStore } from "../../store/object-store.ts";

const POLL_MS = 100;
const SLOW_POLL_MS = 1000;
/** The wait for a backup is reported to the user after this time. */
const SLOW_MS = 10_000;

export interface SourceTable {
  readonly clusterId: string;
  readonly name: string;
  readonly folder: string;
}

export interface LogEnd extends Stamp {
  readonly header: LogHeader;
}

export interface LogEndDeps {
  readonly clock: Clock;
  readonly store: ObjectStore;
  readonly managers: Pick<NamedBackupSource, "createBackup" | "deleteBackup">;
  readonly signal: AbortSignal;
  readonly onWait: (cause: string) => void;
}

/**
 * Returns a log object that covers all writes acknowledged before this call. Waits while the archiver is down.
 * @throws OperatingError `BackupFailed`, `Unfit` if the cluster archives elsewhere, or an error of the managers or the store.
 */
export async function findLogEnd(table: SourceTable, deps: LogEndDeps): Promise<LogEnd> {
  const { store, managers, signal } = deps;
  const id = randomUUID();
  const name = `pika-import-${id}`;
  const key = namedBackupKey(table.clusterId, name);
  try {
    await takeBackup({ id, name, tables: [table.name] }, deps);
    const saved = (await readNamedBackup(store, key, { signal }))?.tables.find(({ folder }) => folder === table.folder);
    const stamp = parseStamp(saved?.log ?? "");
    if (saved === undefined || stamp === undefined) {
      const problem = `a new backup of table ${table.name} did not appear in ${store.label}`;
      throw new OperatingError("Unfit", `${problem}: give --changes the URL in the source cluster's spec.backup`);
    }
    const header = await readLogHeader(store, saved.log, { signal });
    if (header === undefined) throw missingObject(saved.log);
    return { ...stamp, header };
  } finally {
    // The cleanup can fail with a bucket's lock or read-only credentials.
    // Retention then deletes the backup later.
    await managers.deleteBackup(name).catch(() => undefined);
    await store.delete(key).catch(() => undefined);
  }
}

async function takeBackup(
  request: { readonly id: string; readonly name: string; readonly tables: string[] },
  { clock, managers, signal, onWait }: LogEndDeps,
): Promise<void> {
  const slowMs = clock.monotonicMs() + SLOW_MS;
  // Poll by calling `createBackup` again. For a repeated request, it only returns the backup's state.
  for (let backup = await managers.createBackup(request); backup.state !== "ready";) {
    const cause = backup.problem?.message ?? "the source's archiver has not stored a backup yet; see `pika status`";
    if (backup.state === "failed") throw new OperatingError("BackupFailed", cause);
    const isSlow = clock.monotonicMs() >= slowMs;
    if (isSlow) onWait(cause);
    await delay(clock, isSlow ? SLOW_POLL_MS : POLL_MS, signal);
    backup = await managers.createBackup(request);
  }
}
