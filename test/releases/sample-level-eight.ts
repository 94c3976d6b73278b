/**
 * Sample data for feature level 8: keys whose expiry was postponed, and whose old entries of the expiry index were kept.
 * Only a slot with stubs keeps entries, and it gets stubs from many deletions of uncached keys. So the nodes must restart between
 * the two parts, and the second must come before any other read.
 */

import { setTimeout } from "node:timers/promises";
import type { Redis } from "ioredis";
import type { KeyContents } from "./table-contents.ts";

export const VISITS = Array.from({ length: 40 }, (_, i) => `visit-${i}`);
/** The time of the kept entries, and the keys' expiry. */
export const KEPT_ENTRY_MS = Date.UTC(2090, 0, 1);
export const VISIT_END_MS = Date.UTC(2095, 0, 1);

const FILLERS = Array.from({ length: 40 }, (_, batch) => Array.from({ length: 200 }, (_, i) => `filler-${batch}-${i}`));
/** Spreads the deletions over enough time for the node to notice them, and to sweep its slots. */
const BATCH_PAUSE_MS = 100;

export async function writeVisits(redis: Redis): Promise<void> {
  for (const keys of FILLERS) await Promise.all(keys.map((key) => redis.set(key, "")));
  await Promise.all(VISITS.map((key) => redis.set(key, "first", "PXAT", KEPT_ENTRY_MS)));
}

/** The nodes must flush before they are killed, because a replay without stubs would replace the entries. */
export async function postponeVisits(redis: Redis): Promise<void> {
  for (const keys of FILLERS) {
    await Promise.all(keys.map((key) => redis.del(key)));
    await setTimeout(BATCH_PAUSE_MS);
  }
  await Promise.all(VISITS.map((key) => redis.set(key, "second", "PXAT", VISIT_END_MS)));
}

/** What DBSIZE must reach at a later time, once the node has removed the expired keys. */
export function countKeysAt(timeMs: number, keys: readonly KeyContents[] = []): number {
  return keys.filter(({ database, expiresMs }) => !database && (expiresMs < 0 || expiresMs > timeMs)).length;
}
