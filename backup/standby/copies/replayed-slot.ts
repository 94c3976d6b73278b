/** Replays a slot's log on its base copy in a scratch database, and reads the result as a snapshot. */

import { mkdirSync } from "node:fs";
import type { Clock } from "../../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { TableId } from "../../../node/meta/ids.ts";
import type { SnapshotEntry, SnapshotSource } from "../../../node/shard/replica/replica-log.ts";
import { isSamePosition, type StoredBase } from "../../archive/core/chain.ts";
import type { ArchivedTable, BaseCopy } from "../../archive/objects.ts";
import { removeScratch, scratchError } from "../../restore/scratch-directory.ts";
import type { ScratchPlane, ScratchSlot } from "../../restore/scratch-plane.ts";
import { measureFreeBytes } from "../../restore/scratch-space.ts";
import { hashKeyOf } from "../../restore/slot-restorer.ts";
import type { ObjectStore } from "../../store/object-store.ts";
import type { SlotCopy, SlotStep } from "../ports.ts";
import { BATCH_BYTES, readBase } from "./base-reader.ts";

export interface Replay {
  readonly table: ArchivedTable;
  readonly base: StoredBase;
  readonly step: SlotStep;
  /** The replay creates this directory. It is deleted when the copy is closed or the replay fails. */
  readonly directory: string;
}

/**
 * Installs the base copy in a scratch database, replays the step's log entries on it, and opens the result for reading.
 * @throws OperatingError ScratchFull, ScratchFailed, ArchiveDamaged, the store's errors, and the signal's reason.
 */
export async function replaySlot(
  { table, base, step, directory }: Replay,
  { store, clock }: { readonly store: ObjectStore; readonly clock: Clock },
  signal: AbortSignal,
): Promise<SlotCopy> {
  let plane: ScratchPlane | undefined;
  let source: SnapshotSource | undefined;
  const close = async (): Promise<void> => {
    await source?.close().catch(() => undefined);
    await plane?.close();
    removeScratch(directory);
  };
  prepareDirectory(directory);
  try {
    // Fail early if the disk cannot hold even the compressed base copy. In the scratch database, the same data takes more space.
    const freeBytes = measureFreeBytes(directory);
    if (freeBytes < base.copy.storedBytes)
      throw new OperatingError("ScratchFull", `${formatBytes(freeBytes)} are free`);
    // Import the data plane lazily, because it is slow to load and most replicators never need it.
    const { ScratchPlane } = await import("../../restore/scratch-plane.ts");
    const options = { directory, table: table.id as TableId, hashKey: hashKeyOf(table) };
    plane = new ScratchPlane({ ...options, isApproximate: table.keyCount === "Approximate" }, clock);
    await plane.start();
    const scratch = await plane.begin(step.slot, base.copy);
    for await (const entries of readBase(store, base, signal)) await scratch.install(entries);
    await scratch.commit();
    await replayLog(scratch, step, signal);
    source = await scratch.openSnapshot();
    const { position, nowMs, keyCount, expiringCount, sizeBytes, databases } = source;
    if (!isSamePosition(position, step.last)) {
      const problem = `the archived log of slot ${step.slot} ends at entry ${position.index} instead of ${step.last.index}`;
      throw new OperatingError("ArchiveDamaged", `${problem}; check the archive with pika backup verify`);
    }
    const state = { position, nowMs, keyCount, expiringCount, sizeBytes, databases };
    return { state, entries: readSnapshot(source, signal), close };
  } catch (error) {
    await close();
    throw codeOf(error) === "ScratchFull" ? noRoom(directory, base.copy, error) : error;
  }
}

/** Creates an empty directory. It first deletes any database that a failed cleanup has left there. */
function prepareDirectory(directory: string): void {
  try {
    removeScratch(directory);
    mkdirSync(directory, { recursive: true });
  } catch (error) {
    throw scratchError(error, directory);
  }
}

function noRoom(directory: string, { slot, sizeBytes }: BaseCopy, cause: unknown): OperatingError {
  const need = `copying slot ${slot} again needs up to ${formatBytes(2 * sizeBytes)}, plus its log since the base copy`;
  const remedy = "free some space, or give the replicator a larger --scratch-dir";
  return new OperatingError("ScratchFull", `the scratch disk of ${directory} is too full: ${need}; ${remedy}`, {
    cause,
  });
}

async function replayLog(scratch: ScratchSlot, step: SlotStep, signal: AbortSignal): Promise<void> {
  let bodies: Buffer[] = [];
  let sizeBytes = 0;
  for await (const body of step.entries(signal)) {
    bodies.push(body);
    sizeBytes += body.length;
    if (sizeBytes < BATCH_BYTES) continue;
    signal.throwIfAborted();
    await scratch.replay(bodies);
    bodies = [];
    sizeBytes = 0;
  }
  signal.throwIfAborted();
  if (bodies.length > 0) await scratch.replay(bodies);
}

async function* readSnapshot(source: SnapshotSource, signal: AbortSignal): AsyncGenerator<readonly SnapshotEntry[]> {
  for (let batch = await source.next(BATCH_BYTES); batch.length > 0; batch = await source.next(BATCH_BYTES)) {
    signal.throwIfAborted();
    yield batch;
  }
}
