/** Simulates corruption of chosen entries in a MemoryStore. As with RocksDB, a read fails if it touches such an entry. */

import { OperatingError } from "../../../node/base/errors.ts";
import { sliceKey } from "../../../node/engine/store/range-slice.ts";
import type { StoreRange } from "../../../node/engine/store/store.ts";
import type { MemoryStore } from "./memory-store.ts";

export const DAMAGE_TEXT = "the database is damaged";

/**
 * Corrupts `count` of the range's current entries, after skipping the first `from`. Returns the keys of the corrupted entries.
 */
export async function damageEntries(
  store: MemoryStore,
  range: StoreRange,
  { from = 0, count = 1 }: { readonly from?: number; readonly count?: number } = {},
): Promise<readonly Buffer[]> {
  const damaged = (await store.iterate(range).next(from + count)).slice(from).map(({ key }) => key);
  if (damaged.length === 0) throw new Error("the range has no entry to damage");
  const touch = (keys: readonly Buffer[]): void => {
    if (keys.some((key) => damaged.some((one) => one.equals(key))))
      throw new OperatingError("StoreCorrupt", DAMAGE_TEXT);
  };
  const [getSync, getMany] = [store.getSync.bind(store), store.getMany.bind(store)];
  const [iterate, readRanges] = [store.iterate.bind(store), store.readRanges.bind(store)];
  store.getSync = (key) => {
    touch([key]);
    return getSync(key);
  };
  store.getMany = async (keys, snapshot) => {
    touch(keys);
    return await getMany(keys, snapshot);
  };
  store.iterate = (...args) => {
    const { next, close } = iterate(...args);
    return {
      close,
      next: async (...limits) => {
        const entries = await next(...limits);
        touch(entries.map(({ key }) => key));
        return entries;
      },
    };
  };
  store.readRanges = async (reads) => {
    const slices = await readRanges(reads);
    for (const slice of slices) touch(Array.from({ length: slice.count }, (_, i) => sliceKey(slice, i)));
    return slices;
  };
  return damaged;
}
