/** Stories of faults while the voters of a slot change. */

import { present } from "../../../../node/base/assert.ts";
import { votersOf } from "../../../../node/meta/topology/voters.ts";
import type { Machine } from "../machine.ts";
import { MANAGER_HOSTS } from "../managers.ts";
import type { ConsistentCluster } from "./cluster.ts";
import { cutLinks, ELECTED_MS, inflict, inflictSome, nodeOn, UNTIL_THE_END_MS, votersOfFirst } from "./story-steps.ts";

/** A leader can reach only a learner, and then dies. An entry that only these two have must not count as committed. */
export async function onlyLearner(cluster: ConsistentCluster): Promise<void> {
  const { world, users } = cluster;
  cluster.putTable(4);
  await world.pass(10_000, () => cluster.slots[0]?.replicas.length === 4);
  await world.pass(3);
  await inflict(cluster, "killManagers", { durationMs: 4000 });
  await world.pass(500);
  const [leader, ...followers] = votersOfFirst(cluster);
  cutLinks(cluster, [leader, followers], 3000);
  users.write(nodeOn(leader), 0);
  await world.pass(50);
  await inflict(cluster, "powerCut", { machine: leader, durationMs: 3000 });
  await world.pass(3000);
  await cluster.finish();
}

/** Isolates the machines from all other nodes and the managers until the faults stop. The machines still reach each other. */
function cutOff(cluster: ConsistentCluster, machines: readonly Machine[]): void {
  const others = cluster.machines.filter((one) => !machines.includes(one)).map(({ host }) => host);
  for (const { host } of machines)
    for (const other of [...others, ...MANAGER_HOSTS])
      for (const heal of [cluster.network.cut(host, other), cluster.network.cut(other, host)])
        cluster.repairAfter(UNTIL_THE_END_MS, heal);
}

function areAllVoters({ slots, machines }: ConsistentCluster): boolean {
  return votersOf(present(slots[0], "a slot")).length === machines.length;
}

/**
 * The table grows from three to five replicas. Two of the three voters never learn of that, and are then cut off together.
 * Those two can still elect a leader, so the other three nodes must not commit anything.
 */
export async function unawareVoters(cluster: ConsistentCluster): Promise<void> {
  const { world, users } = cluster;
  const [leader, ...followers] = votersOfFirst(cluster);
  cluster.sendCommandsEvery(200);
  cluster.putTable(5);
  await world.pass(10_000, () => cluster.slots[0]?.replicas.length !== 3);
  for (const machine of followers) await inflict(cluster, "cutFromManagers", { machine });
  await world.pass(3000, () => areAllVoters(cluster));
  await world.pass(world.random.nextBelow(200));
  cutOff(cluster, followers);
  users.write(nodeOn(leader), 0);
  await world.pass(ELECTED_MS);
  await cluster.finish();
}

/**
 * Two of three voters are cut off while the table grows to five, the first one before it learns of the new voters.
 * The two are a majority of the outdated voter set, but must not elect a leader.
 */
export async function outdatedVoters(cluster: ConsistentCluster): Promise<void> {
  const { world } = cluster;
  const [, first, second] = votersOfFirst(cluster);
  cluster.sendCommandsEvery(200);
  cluster.putTable(5);
  await world.pass(world.pick([0, 200]));
  await inflict(cluster, "cutFromManagers", { machine: first });
  await world.pass(10_000, () => areAllVoters(cluster));
  await world.pass(500);
  cutOff(cluster, [first, second]);
  await world.pass(ELECTED_MS);
  await cluster.finish();
}

export async function movesAmidFaults(cluster: ConsistentCluster): Promise<void> {
  for (let count = 0; count < 3; count++) {
    await inflict(cluster, cluster.world.pick(["drain", "drain", "changeReplicas", "join"]), { durationMs: 6000 });
    await inflictSome(
      cluster,
      ["kill", "powerCut", "cutFromManagers", "partition", "cutFromPeers", "dropLog", "slowDisk"],
      3,
    );
  }
  await cluster.finish();
}
