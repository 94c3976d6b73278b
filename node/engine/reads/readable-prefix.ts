/** Finds the records that lie before the damage in a range, so that a scan fails only when it needs the damaged part. */

import { keyBehind } from "../background-rounds.ts";
import type { RecordPlace } from "../format/key-codec.ts";
import { recordRange } from "../format/key-codec.ts";
import { ignoreDamage, type Store, type StoreEntry, type StoreRange } from "../store/store.ts";
import { HASHES } from "./loaded-range.ts";
import { RecordPack } from "./record-pack.ts";

/** The most entries of one read. */
const MAX_STEP = 1024;

export interface ReadablePrefix {
  readonly pack: RecordPack;
  /** The hash at which the readable records end. `pack` has all requested records with a lower hash. */
  readonly endHash: number;
}

/**
 * Reads records from `fromHash` on, until it has about `limit` records or reaches damaged data.
 * After a failed read, it retries with half as many records, to get as close to the damage as possible.
 */
export async function readPrefix(
  store: Store,
  start: RecordPlace & { readonly fromHash: number },
  limit: number,
): Promise<ReadablePrefix> {
  const pack = new RecordPack();
  let { gte, lt } = recordRange(start, start.fromHash);
  for (let step = Math.min(MAX_STEP, limit); step > 0 && pack.count < limit;) {
    const entries = await tryRead(store, { gte, lt, limit: step });
    if (entries === undefined) {
      step >>= 1;
      continue;
    }
    for (const entry of entries) pack.add(entry);
    if (entries.length < step) return { pack, endHash: HASHES };
    gte = keyBehind((entries.at(-1) as StoreEntry).key);
  }
  if (pack.count === 0) return { pack, endHash: start.fromHash };
  // The damaged data may include a record with the same hash as the last record read, which a scan must not silently skip.
  // So let the scan pass that hash only if reading from the next hash fails too. The scan then still ends with an error.
  const next = pack.hashAt(pack.count - 1) + 1;
  const failsNext = next < HASHES && (await tryRead(store, { ...recordRange(start, next), limit: 1 })) === undefined;
  return { pack, endHash: failsNext ? next : next - 1 };
}

/** Returns the range's entries, or undefined if the read hits damage. */
async function tryRead(
  store: Store,
  range: StoreRange & { readonly limit: number },
): Promise<readonly StoreEntry[] | undefined> {
  const iterator = store.iterate(range);
  try {
    return await iterator.next(range.limit).catch(ignoreDamage);
  } finally {
    await iterator.close();
  }
}
