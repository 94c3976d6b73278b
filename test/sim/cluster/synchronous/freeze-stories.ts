/** A story in which the processes that could confirm a write, or end the wait for it, are frozen together. */

import { present } from "../../../../node/base/assert.ts";
import { every } from "../../../../node/base/clock.ts";
import type { Command } from "../clients.ts";
import type { Cluster } from "../cluster.ts";
import { finishWithoutLoss, replicasOfFirst, UNTIL_THE_END_MS, WARM_UP_MS } from "./story-steps.ts";

/** These outlast in turn the detection time, the managers' own lease, the peer links, and the limit for waiting replies. */
const FROZEN_MS = [1500, 3000, 4500, 6000, 8000, 11_000, 16_000];
/** A manager that resumes first may have begun a failover, which then takes the time of a lease. */
const ANSWERED_MS = 1000;

/** A follower and the managers freeze, and resume in either order. The reads that have waited for them must not wait on. */
export async function frozenFollowerAndManagers(cluster: Cluster, course: number): Promise<void> {
  const { world, clients, managers, machines, shape } = cluster;
  await world.pass(WARM_UP_MS);
  cluster.sendCommandsEvery(UNTIL_THE_END_MS);
  const [, follower] = replicasOfFirst(cluster);
  const sides = [[present(follower.node, "a running node").process], [...managers.running.values()]];
  const running = machines.flatMap((one) => (one === follower ? [] : (one.node ?? [])));
  const send = (slot: number, isWrite: boolean) => clients.send(world.pick(running), slot, isWrite);
  for (const process of sides.flat()) process.pause(false);
  for (let slot = 0; slot < shape.slots; slot++) send(slot, true);
  const reads: Command[] = [];
  const load = every(world.clock, 200, () => reads.push(send(world.random.nextBelow(shape.slots), false)));
  await world.pass(present(FROZEN_MS[course % FROZEN_MS.length], "a duration") + world.random.nextBelow(1000));
  load.cancel();
  const countWaiting = () => reads.filter(({ reply }) => reply === undefined).length;
  if (countWaiting() === 0) world.fail("pointless story: no read waits");
  for (const side of world.pick([sides, sides.toReversed()])) {
    await world.pass(world.pick([0, 0, 200, 700, 1500, 2500]));
    for (const process of side) process.resume();
  }
  await world.pass(ANSWERED_MS, () => countWaiting() === 0);
  if (countWaiting() > 0) world.fail(`late: ${countWaiting()} reads are unanswered`);
  await finishWithoutLoss(cluster);
}
