/**
 * Runs the warming story on a table with `keyCount: Approximate`.
 * Blind writes, which do not read the old record, make the key counts inexact. The counts must become exact again in the end.
 */

import { every } from "../../../../node/base/clock.ts";
import type { SlotSpace } from "../../../../node/engine/slot-space.ts";
import { CONVERGE_MS } from "../cluster.ts";
import type { OrderedCluster } from "../ordered/cluster.ts";
import type { SimulatedWorld } from "../world.ts";
import { DATABASES } from "./load.ts";
import { setWarmingStage } from "./story.ts";

const POLL_MS = 500;
/** After this time, all keys and hash fields that the load has given a TTL have expired. */
const LAST_EXPIRY_MS = 2000;

export function setApproximateStage(world: SimulatedWorld, seed: number) {
  const { cluster, play } = setWarmingStage(world, seed, "Approximate");
  const playAndCount = async () => {
    const timer = every(world.clock, POLL_MS, () => {
      if (listSpaces(cluster).some(({ hasExactCounts }) => !hasExactCounts)) world.count("moments with inexact counts");
    });
    await play();
    timer.cancel();
    if (!world.counts["moments with inexact counts"]) world.fail("no blind write: the counts were always exact");
    await checkCounts(cluster);
  };
  return { cluster, name: "approximate", play: playAndCount };
}

function listSpaces({ machines }: OrderedCluster): SlotSpace[] {
  return machines.flatMap(({ node }) =>
    [...(node?.plane?.replicas.all() ?? [])].flatMap(({ table, slot }) => node?.plane?.engine.slot(table, slot) ?? []),
  );
}

/** Waits until the replicas' key counts are exact, and agree with the number of keys that KEYS lists. */
async function checkCounts(cluster: OrderedCluster): Promise<void> {
  const { world, shape } = cluster;
  await world.pass(LAST_EXPIRY_MS);
  let keyCount = 0;
  for (const database of new Set(DATABASES)) {
    const { reply } = await cluster.request([
      ["SELECT", database],
      ["KEYS", "*"],
    ]);
    keyCount += (reply as unknown[]).length;
  }
  await world.reach(CONVERGE_MS, () => {
    const spaces = listSpaces(cluster);
    if (!spaces.every(({ hasExactCounts }) => hasExactCounts)) return "a slot's counts are inexact";
    const counted = spaces.reduce((sum, space) => sum + (space.databases?.visibleCount ?? space.keyCount), 0);
    return counted === shape.replicas * keyCount ? undefined : `the replicas count ${counted} for ${keyCount} keys`;
  });
}
