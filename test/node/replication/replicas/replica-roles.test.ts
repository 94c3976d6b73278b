/** Tests how a node handles newer topologies while it is still applying one, or still deleting the data of a dropped replica. */

import { expect, test } from "vitest";
import { replicaId } from "../../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { removeReplica } from "../../../support/replication/learner-steps.ts";
import { ScriptedReplicas, TABLE } from "../../../support/replication/scripted-replicas.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

/** Starts a cluster whose last node is dropping its replica of slot 0. That node's disk hangs until `release` is called. */
async function startDropping() {
  const cluster = await ScriptedReplicas.start();
  for (const slot of [0, 1]) cluster.write(slot, 5);
  await cluster.heal();
  const release = cluster.machine(2).holdDisk();
  removeReplica(cluster, 0);
  await cluster.passUntil(() => cluster.replica(0, 2).shard.isClosed);
  return { cluster, release };
}

test("a slot's leader change does not wait for a slow drop of another slot's replica", async () => {
  const { cluster, release } = await startDropping();
  cluster.elect(1, 2);
  await cluster.passUntil(() => cluster.replica(1, 2).shard.isServing);
  expect(cluster.machine(2).host.find(TABLE, 0)).toBeDefined();
  release();
  await cluster.finish(cluster.processes[2]?.roles.settled() as Promise<void>);
  expect(cluster.machine(2).host.find(TABLE, 0)).toBeUndefined();
});

test("a slot that is reassigned to a node gets its new replica once the old replica is dropped", async () => {
  const { cluster, release } = await startDropping();
  const slot = cluster.assignments[0] as SlotAssignment;
  const again = { id: replicaId(100), node: nodeIdOf(3) };
  cluster.change(0, { replicas: [...slot.replicas, again] });
  await cluster.pass(200);
  release();
  await cluster.heal();
  expect(cluster.replica(0, 2).replica).toBe(again.id);
  await cluster.expectAgreement();
});

test("a topology is applied however soon it follows the previous one", async () => {
  const cluster = await ScriptedReplicas.start();
  for (let microtasks = 0; microtasks < 60; microtasks++) {
    cluster.publish();
    for (let count = 0; count < microtasks; count++) await Promise.resolve();
    cluster.elect(0, 0);
    await cluster.pass(100);
    const terms = [0, 1, 2].map((node) => cluster.replica(0, node).term);
    expect(terms, `after ${microtasks} microtasks`).toEqual(new Array(3).fill(cluster.assignments[0]?.term));
  }
});
