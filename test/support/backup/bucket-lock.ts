/** Makes a store in memory behave like a locked bucket of GCS or R2: no overwrite and no delete until an object has an age. */

import { OperatingError } from "../../../node/base/errors.ts";
import type { MemoryObjectStore } from "./memory-object-store.ts";

export interface BucketLock {
  /** Tests may change it. */
  ageMs: number;
  /** Each as "put KEY" or "delete KEY". */
  readonly refused: string[];
}

/** Uses the store's `before`. Objects that are there already count as stored now. */
export function lockBucket(store: MemoryObjectStore, ageMs: number, nowMs: () => number): BucketLock {
  const lock: BucketLock = { ageMs, refused: [] };
  const storedMs = new Map(store.objects.keys().map((key) => [key, nowMs()]));
  store.before = (operation, key) => {
    if (operation !== "put" && operation !== "delete") return;
    if (store.objects.has(key) && nowMs() - (storedMs.get(key) ?? 0) < lock.ageMs) {
      lock.refused.push(`${operation} ${key}`);
      throw new OperatingError("ObjectLocked", `${key} is locked`);
    }
    storedMs.set(key, nowMs());
  };
  return lock;
}
