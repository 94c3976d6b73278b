/** Reads a generation's expiry index from a store, and compares it with the stored records. */

import {
  EXPIRY_KEY_OFFSET,
  expiryKeyHash,
  expiryKeyTime,
  expiryRange,
  KEYSPACES,
  keyspacesRange,
  recordKeyOffset,
  saltedHashOf,
} from "../../../node/engine/format/key-codec.ts";
import { recordDueMs } from "../../../node/engine/format/record-format.ts";
import type { Store, StoreEntry, StoreRange } from "../../../node/engine/store/store.ts";

const ALL = 1_000_000;

function readAll(store: Store, range: StoreRange): Promise<readonly StoreEntry[]> {
  return store.iterate(range).next(ALL);
}

export async function readExpiryIndex(store: Store, generation: number): Promise<{ key: string; timeMs: number }[]> {
  const entries = await readAll(store, expiryRange(generation, ALL));
  return entries.map(({ key }) => ({ key: key.toString("latin1", EXPIRY_KEY_OFFSET), timeMs: expiryKeyTime(key) }));
}

/** Returns the keys of the stored records that are due before their first entry in the index, or have none. */
export async function findUnlisted(store: Store, generation: number): Promise<string[]> {
  const ranges = [
    expiryRange(generation, ALL),
    keyspacesRange(generation, 0, 1),
    keyspacesRange(generation, 1, KEYSPACES),
  ];
  const [entries = [], ...records] = await Promise.all(ranges.map((range) => readAll(store, range)));
  const firstTimes = new Map<string, number>();
  for (const { key } of entries)
    firstTimes.getOrInsert(
      `${expiryKeyHash(key) >>> 0} ${key.toString("latin1", EXPIRY_KEY_OFFSET)}`,
      expiryKeyTime(key),
    );
  return records.flat().flatMap(({ key, value }) => {
    const [name, dueMs] = [key.toString("latin1", recordKeyOffset(key)), recordDueMs(value, 0)];
    const listedMs = firstTimes.get(`${saltedHashOf(key) >>> 0} ${name}`) ?? Number.POSITIVE_INFINITY;
    return dueMs !== 0 && listedMs > dueMs ? [name] : [];
  });
}
