/** Checks the rule for a new manager's doubt against every set of nodes that can report, in clusters of up to six nodes. */

import assert from "node:assert/strict";
import { expect, test } from "vitest";
import { type NodeId, replicaId, tableId } from "../../../../../node/meta/ids.ts";
import { countNeededPromises } from "../../../../../node/meta/lease-rules.ts";
import type { SlotAssignment } from "../../../../../node/meta/topology/topology.ts";
import { type ClusterState, memberIds } from "../../../../../operator/manager/core/cluster-state.ts";
import { listAwaited } from "../../../../../operator/manager/recovery/core/awaited-nodes.ts";
import { clusterWith } from "../../../../support/managers/cluster-states.ts";
import { nodeIdOf } from "../../../../support/topology-arbitrary.ts";

const EPOCH = 10;
const SIZES = [2, 3, 4, 5, 6];

/** A cluster with one slot, which node 0 leads and node 1 follows. */
function clusterOf(size: number, over: Partial<SlotAssignment> = {}, bars = {}): ClusterState {
  const state = clusterWith(Array.from({ length: size }, () => ""));
  const replicas = [0, 1].map((number) => ({ id: replicaId(number + 1), node: nodeIdOf(number) }));
  const leases = { granters: memberIds(state), sinceEpoch: 1, bars, detectionMs: 2000 };
  const assignments = new Map([[tableId(1), [{ term: 1, leader: 0, replicas, ...over }]]]);
  return { ...state, epoch: EPOCH, assignments, settings: { ...state.settings, leases } };
}

function subsetsOf(size: number): number[][] {
  const all = Array.from({ length: size }, (_, number) => number);
  return Array.from({ length: 2 ** size }, (_, bits) => all.filter((number) => bits & (1 << number)));
}

/** @param ahead the nodes that have a topology which the metadata lack. */
function awaitedOf(
  state: ClusterState,
  heard: number[],
  { ahead = [] as number[], hasMerged = false, restored = [] as number[] } = {},
) {
  const epochs = new Map(heard.map((number) => [nodeIdOf(number), EPOCH + Number(ahead.includes(number))]));
  const settings = { ...state.settings, isMergeInDoubt: hasMerged || undefined };
  const wasRestored = (node: NodeId) => restored.map(nodeIdOf).includes(node);
  return listAwaited({ ...state, settings }, { knownEpochOf: (node) => epochs.get(node), wasRestored });
}

test.each(SIZES)("no set of reports hides a failover that the lease rules allow among %d nodes", (size) => {
  const state = clusterOf(size);
  const isQuorum = (nodes: number[]) =>
    !nodes.includes(0) && nodes.includes(1) && nodes.length >= countNeededPromises(size - 1);
  for (const ahead of subsetsOf(size).filter(isQuorum))
    for (const heard of subsetsOf(size))
      assert.notDeepEqual(awaitedOf(state, heard, { ahead }), [], `promised: ${ahead}; heard: ${heard}`);
});

test.each(SIZES)("without a restore, a majority of %d nodes ends the doubt, and so do all replicas' nodes", (size) => {
  const state = clusterOf(size);
  for (const heard of subsetsOf(size)) {
    const isEnough = 2 * heard.length > size || (heard.includes(0) && heard.includes(1));
    assert.equal(awaitedOf(state, heard).length === 0, isEnough, `heard: ${heard}`);
  }
});

test.each<[string, Partial<SlotAssignment>]>([
  ["has one replica", { replicas: [{ id: replicaId(1), node: nodeIdOf(0) }] }],
  ["elects its leader", { consensus: "on" }],
])("a slot that %s waits for nobody", (_, slot) => {
  expect(awaitedOf(clusterOf(3, slot), [0])).toEqual([]);
});

test.each([
  ["hand-over", clusterOf(3, { successor: replicaId(2) })],
  ["failover", clusterOf(3, {}, { [nodeIdOf(0)]: { epoch: EPOCH, isLifted: false } })],
])("after a proven restore, a majority also waits for the successor of an unfinished %s", (_, state) => {
  expect(awaitedOf(state, [0, 2], { hasMerged: true })).toEqual([nodeIdOf(1)]);
  expect(awaitedOf(state, [1, 2], { hasMerged: true })).toEqual([]);
  expect(awaitedOf(state, [0, 2])).toEqual([]);
  expect(awaitedOf(clusterOf(3), [0, 2], { hasMerged: true })).toEqual([]);
});

test("a node on a restored volume makes no majority", () => {
  expect(awaitedOf(clusterOf(3), [0, 2], { restored: [2] })).toEqual([nodeIdOf(1)]);
  expect(awaitedOf(clusterOf(3), [0, 1, 2], { restored: [2] })).toEqual([]);
  expect(awaitedOf(clusterOf(5), [0, 2, 3, 4], { restored: [2] })).toEqual([]);
});
