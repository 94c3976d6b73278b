/**
 * Sample data for feature level 7: strings that are overwritten after a restart. A table with approximate counts does not read
 * their old records, so it counts them twice. Like sample-data.ts, it has two parts.
 */

import type { Redis } from "ioredis";
import { FAR, send } from "./sample-data.ts";

const SESSIONS = Array.from({ length: 40 }, (_, i) => `session-${i}`);

export async function writeFirstAtLevelSeven(redis: Redis): Promise<void> {
  await send(redis, [
    ...SESSIONS.map((key) => ["SET", key, "first", "EXAT", `${FAR}`] as const),
    ["RPUSH", "replaced-list", ...Array.from({ length: 400 }, (_, i) => `element ${i}`)],
  ]);
}

export async function writeSecondAtLevelSeven(redis: Redis): Promise<void> {
  await send(redis, [
    ...SESSIONS.slice(0, 20).map((key) => ["SET", key, "second", "EXAT", `${FAR + 1}`] as const),
    ...SESSIONS.slice(20, 30).map((key) => ["SET", key, "lasting"] as const),
    ["SET", "replaced-list", "a string"],
    ["DEL", "session-0", "session-39"],
  ]);
}
