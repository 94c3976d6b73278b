/** Finds out from the target's key counts whether it has lost keys that a restore has written. */

import { hashLayout, isSlotCount, slotOf } from "../../node/meta/slot.ts";
import type { TableCounts } from "../../operator/redis/approximate-counts.ts";
import { type Lane, repliesOf } from "../../operator/redis/routed-server.ts";
import { itemsOf, unlessRefused } from "../../operator/redis/server.ts";
import { workKeyOf } from "../../operator/redis/writer/work-keys.ts";
import { countOutliving } from "./core/expiry-counts.ts";
import type { Tally } from "./journal.ts";

const PROBE_LIFE_MS = 60_000;
const PROBE_SALT = "time";

/**
 * Returns how many keys the target has lost at least.
 * @param counts the target's exact counts, which include the journal. They must have been read just before.
 */
export async function countLostKeys(lane: Lane, tally: Tally, counts: TableCounts): Promise<number> {
  const { missing, expiryCounts = [] } = tally;
  const lostLastingCount = tally.lastingCount - (missing?.lastingCount ?? 0) - (counts.lasting - 1);
  const countLostAt = (timeMs: number) =>
    tally.lastingCount + countOutliving(expiryCounts, timeMs) - (missing?.keyCount ?? 0) - (counts.all - 1);
  // Keys also vanish because a leader's clock is ahead of the one that this process knows. So ask the slots before an alarm.
  const lostCount = countLostAt(lane.target.nowMs()) > 0 ? countLostAt(await readLatestTime(lane)) : 0;
  return Math.max(0, lostLastingCount, lostCount);
}

/**
 * Returns the latest of the times by which the target's slots let their keys expire. A slot's time never goes back.
 * Each slot shows it in the expiry of a work key, which exists only inside one transaction.
 */
async function readLatestTime(lane: Lane): Promise<number> {
  const { target } = lane;
  let latestMs = target.nowMs();
  for (const [node, keys] of Map.groupBy(await nameProbes(lane), (key) => target.leaderOf(key))) {
    const probe = (key: Buffer) => [
      ["MULTI"],
      ["SET", key, "", "PX", PROBE_LIFE_MS],
      ["PEXPIRETIME", key],
      ["DEL", key],
      ["EXEC"],
    ];
    for (const reply of repliesOf(await lane.send(node, keys.flatMap(probe), 0))) {
      if (Array.isArray(reply)) latestMs = Math.max(latestMs, Number(reply[1]) - PROBE_LIFE_MS);
    }
  }
  return latestMs;
}

/** Returns a work key in each of the target's slots, or in only one if the user may not list them. */
async function nameProbes(lane: Lane): Promise<Buffer[]> {
  const { ranges, entry } = lane.target;
  if (ranges !== undefined) return ranges.all.map(({ firstKey }) => workKeyOf(firstKey, ranges, PROBE_SALT).name);
  const logCount = itemsOf((await unlessRefused(lane.call(entry, ["PIKA", "LOGS"]))) ?? []).length;
  const slotCount = isSlotCount(logCount) ? logCount : 1;
  const layout = hashLayout(slotCount);
  const seeds = new Map<number, Buffer>();
  for (let number = 0; seeds.size < slotCount; number++) {
    const seed = Buffer.from(String(number));
    seeds.set(slotOf(seed, 0, seed.length, layout), seed);
  }
  return [...seeds.values()].map((seed) => workKeyOf(seed, undefined, PROBE_SALT).name);
}
