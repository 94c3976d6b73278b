/** Makes an in-memory store act like a locked bucket of GCS or R2, which refuses to overwrite or delete a recent object. */

import { OperatingError } from "../../../node/base/errors.ts";
import type { MemoryObjectStore } from "./memory-object-store.ts";

export interface BucketLock {
  /** How long an object stays locked after its upload. Tests may change it at any time. */
  ageMs: number;
  /** The refused operations, each as "put KEY" or "delete KEY". */
  readonly refused: string[];
}

/** Locks the store by replacing its `before` hook. Existing objects count as uploaded at the time of this call. */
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
