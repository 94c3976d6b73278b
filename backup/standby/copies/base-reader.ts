/** Streams a base copy from the store, reading a few parts ahead. It throws if any entry is missing. */

import { readEntry, sizeOfEntry } from "../../../node/base/bytes/entry-view.ts";
import type { SnapshotEntry } from "../../../node/wire/replication/snapshot.ts";
import { damagedObject } from "../../archive/container.ts";
import type { StoredBase } from "../../archive/core/chain.ts";
import { readObject } from "../../archive/documents.ts";
import { baseDoneKey, basePartKey } from "../../archive/names.ts";
import { unpackPartOf } from "../../archive/objects.ts";
import { readAhead } from "../../archive/read-ahead.ts";
import type { ObjectStore } from "../../store/object-store.ts";

/** How many parts of a base copy are prefetched. Each has about 4 MiB before compression. */
const PARTS_AHEAD = 4;
/**
 * The size of one batch of entries. Batches are small so that the young-generation GC frees them,
 * which it would not do for a whole part.
 */
export const BATCH_BYTES = 384 * 1024;

/**
 * Yields the entries of a base copy in batches. They share memory with the downloaded part.
 * @throws OperatingError ArchiveDamaged, the store's errors, and the signal's reason.
 */
export async function* readBase(
  store: ObjectStore,
  { folder, copy }: StoredBase,
  signal: AbortSignal,
): AsyncGenerator<readonly SnapshotEntry[], void> {
  const read = async (part: number) =>
    await unpackPartOf(await readObject(store, basePartKey(folder, part), { signal }), { copy, part }, readEntry);
  const parts = Array.from({ length: copy.partCount }, (_, part) => part);
  let entryCount = 0;
  let sizeBytes = 0;
  for await (const entries of readAhead(parts, PARTS_AHEAD, read)) {
    let batch: SnapshotEntry[] = [];
    let batchEndBytes = sizeBytes + BATCH_BYTES;
    for (const entry of entries) {
      batch.push(entry);
      entryCount++;
      sizeBytes += sizeOfEntry(entry);
      if (sizeBytes < batchEndBytes) continue;
      signal.throwIfAborted();
      yield batch;
      batch = [];
      batchEndBytes = sizeBytes + BATCH_BYTES;
    }
    signal.throwIfAborted();
    if (batch.length > 0) yield batch;
  }
  if (entryCount === copy.entryCount && sizeBytes === copy.sizeBytes) return;
  const found = `its parts have ${entryCount} entries with ${sizeBytes} bytes`;
  throw damagedObject(baseDoneKey(folder), `${found}, instead of ${copy.entryCount} with ${copy.sizeBytes}`);
}
