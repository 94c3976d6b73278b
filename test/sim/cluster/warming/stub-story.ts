/**
 * Runs the warming story with stubs in every slot, so that they meet its evictions, flushes, full disks, rollbacks, copies,
 * FLUSHDB and SWAPDB. used-stubs.ts compares each of them with the store.
 */

import { every } from "../../../../node/base/clock.ts";
import { forceStubs } from "../../../support/storage/stub-watch.ts";
import { USED_STUBS } from "../used-stubs.ts";
import type { SimulatedWorld } from "../world.ts";
import { setWarmingStage } from "./story.ts";

const POLL_MS = 100;
const MIN_USED = 500;

export function setStubStage(world: SimulatedWorld, seed: number) {
  const { cluster, play } = setWarmingStage(world, seed);
  const playWithStubs = async () => {
    const timer = every(world.clock, POLL_MS, () => {
      for (const engine of cluster.machines.flatMap(({ node }) => node?.plane?.engine ?? [])) {
        forceStubs(engine);
        // Compare more stubs than a node would, to test that this check raises no false alarm.
        engine.stubCheck.checkEvery = 10;
      }
    });
    await play();
    timer.cancel();
    const usedCount = world.counts[USED_STUBS] ?? 0;
    if (usedCount < MIN_USED) world.fail(`no stubs: only ${usedCount} were used`);
  };
  return { cluster, name: "stubs", play: playWithStubs };
}
