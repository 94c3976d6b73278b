/**
 * Shared steps for tests of learners, which are new replicas that have not been in sync yet.
 * Node 0 leads every slot, node 1 follows, and node 2 gets the learners.
 */

import { present } from "../../../node/base/assert.ts";
import { replicaId } from "../../../node/meta/ids.ts";
import type { Replica } from "../../../node/meta/topology/topology.ts";
import type { ReplicationFollower } from "../../../node/replication/streams/follower.ts";
import { nodeIdOf } from "../topology-arbitrary.ts";
import { ScriptedReplicas, TABLE } from "./scripted-replicas.ts";

export const TARGET = 2;
export const MIB = 1024 * 1024;

export function startPair(seed = 1): Promise<ScriptedReplicas> {
  return ScriptedReplicas.start({ seed, isPair: true, copyLimits: { bandwidthMiBps: 1, maxConcurrentMoves: 1 } });
}

export function target(cluster: ScriptedReplicas): ReplicationFollower {
  return present(cluster.processes[TARGET], "the target's process").follower;
}

/** Returns the total bytes that the target node reports as copied, over all its replica copies. */
export function copiedBytes(cluster: ScriptedReplicas): number {
  return target(cluster)
    .copies()
    .reduce((sum, copy) => sum + copy.copiedBytes, 0);
}

/** Fills the slot with about `sizeBytes` of data, in strings of 8 KiB. */
export async function fill(cluster: ScriptedReplicas, slot: number, sizeBytes: number): Promise<void> {
  for (let i = 0; i < sizeBytes / 8192; i++) await cluster.run(slot, "SET", `filled-${i}`, `${i}`.padEnd(8192));
  await cluster.pass(5);
}

/** Trims the logs of nodes 0 and 1, so that a new replica needs a snapshot. */
export async function dropLogs(cluster: ScriptedReplicas): Promise<void> {
  await cluster.pass(500);
  for (const node of [0, 1]) await cluster.finish(cluster.machine(node).dropLog());
}

export function addReplica(
  cluster: ScriptedReplicas,
  slot: number,
  marks: Pick<Replica, "isLearner"> = { isLearner: true },
) {
  const added = { id: replicaId(100 + cluster.epoch), node: nodeIdOf(TARGET + 1), ...marks };
  cluster.change(slot, { replicas: [...pairOf(cluster, slot), added] });
}

export function removeReplica(cluster: ScriptedReplicas, slot: number): void {
  cluster.change(slot, { replicas: pairOf(cluster, slot) });
}

export function isInSync(cluster: ScriptedReplicas, slot: number): boolean {
  return target(cluster).streamOf(TABLE, slot)?.isInSync === true;
}

/** Waits until all three replicas of the slot have applied the leader's log, and returns whether their data is equal. */
export async function agrees(cluster: ScriptedReplicas, slot: number): Promise<boolean> {
  await cluster.pass(5);
  await cluster.passUntil(() => isInSync(cluster, slot));
  const isDone = (node: number) =>
    cluster.replica(slot, node).applied.index === cluster.leaderReplica(slot)?.last.index;
  await cluster.passUntil(() => [0, 1, 2].every(isDone));
  return new Set(await cluster.digests(slot)).size === 1;
}

function pairOf(cluster: ScriptedReplicas, slot: number): readonly Replica[] {
  return present(cluster.assignments[slot], "the slot").replicas.slice(0, 2);
}
