import { expect, test } from "vitest";
import type { NodeId } from "../../../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../../../../../node/meta/protocol-version.ts";
import {
  type ClusterState,
  emptyState,
  findTable,
  toTopology,
} from "../../../../../operator/manager/core/cluster-state.ts";
import { reachableLevel, withLevel } from "../../../../../operator/manager/core/feature-level.ts";
import { planState } from "../../../../../operator/manager/core/plan.ts";
import { recordStart } from "../../../../../operator/manager/core/registration.ts";
import { isUnknownEpoch } from "../../../../../operator/manager/recovery/core/adopt-topology.ts";
import { beginNumbers, NUMBERS_BEGIN_MS } from "../../../../../operator/manager/recovery/core/numbers.ts";
import { findRebuildBlocker, rebuildFrom } from "../../../../../operator/manager/recovery/core/rebuild.ts";
import { MetadataKeys } from "../../../../../operator/manager/store/keys.ts";
import { diffStates } from "../../../../../operator/manager/store/state-diff.ts";
import { clusterWith, planContext, registerRequest, withTable } from "../../../../support/managers/cluster-states.ts";
import { CLUSTER, nodeIdOf } from "../../../../support/topology-arbitrary.ts";

const LOST_MS = NUMBERS_BEGIN_MS + 3_600_000;
const PASSWORDS = ["1".repeat(64)];
const REPORTED_TERM = 40;

function lose(change: (state: ClusterState) => ClusterState = (state) => state, level = MAX_FEATURE_LEVEL) {
  const begun = beginNumbers(withLevel(clusterWith(["", "", ""]), level), LOST_MS);
  const tables = withTable(begun, "orders", { slots: 2, passwordHashes: PASSWORDS });
  return toTopology(planState(change(tables), planContext()), []);
}

/**
 * Returns an empty state with the given nodes registered. Each node is a pair of numbers: one for its id, and one for its name.
 */
function registered(nodes: readonly (readonly [id: number, name?: number])[], from = emptyState(CLUSTER)) {
  const start = (id: number, name: number) => registerRequest(id, { name: `demo-nodes-${name}` });
  return nodes.reduce((state, [id, name = id]) => recordStart(state, start(id, name)), from);
}

const ALL = [[0], [1], [2]] as const;
const inputAt = (nowMs: number) => ({
  nowMs,
  isHeard: () => true,
  wasDeclared: () => false,
  positionOf: () => ({ term: REPORTED_TERM, index: 1, state: 0 }),
});

test.each<[string, Parameters<typeof registered>[0], Record<number, number | undefined>, RegExp | undefined]>([
  ["all members have reported", ALL, {}, undefined],
  ["a member is down", [[0], [1]], {}, /1 of 3 nodes: demo-nodes-2; if a node's data is lost/],
  ["a member has reported only to an earlier manager", ALL, { 2: undefined }, /1 of 3 nodes: demo-nodes-2/],
  ["a node has a newer topology", ALL, { 1: 2 ** 50 }, /newer topology of demo-nodes-1/],
  ["a node with an empty disk has a lost member's name", [[0], [1], [7, 2]], { 7: 0 }, undefined],
  ["a node with an empty disk has a new name", [[0], [1], [7]], { 7: 0 }, /1 of 3 nodes: demo-nodes-2/],
  [
    "a retired node has a member's name",
    [[0], [1], [7, 2]],
    { 7: 5 },
    /demo-nodes-2 runs on the data directory of a retired node/,
  ],
])(
  "a metadata rebuild is blocked until it has the newest topology and every node is accounted for (case: %s)",
  (_, nodes, epochs, blocker) => {
    const newest = lose();
    const known = new Map<NodeId, number | undefined>(
      nodes.map(([id]) => [nodeIdOf(id), id in epochs ? epochs[id] : newest.epoch]),
    );
    const found = findRebuildBlocker(registered(nodes), newest, (node) => known.get(node));
    expect(found).toEqual(blocker && expect.stringMatching(blocker));
  },
);

test.each([
  ["is right", LOST_MS + 60_000, 0],
  ["was set back", 0, 0],
  ["was set back, and the new store's epoch has passed the lost store's", 0, lose().epoch + 3],
])("a metadata rebuild keeps the tables and reuses no epoch or id if the clock %s", (_, nowMs, epoch) => {
  const found = lose((state) => withTable(state, "ledger", { slots: 2, consistency: "Consistent" }));
  // The highest table ids belonged to deleted tables, so only the topology's history knows of them.
  const nextTable = (found.history?.nextTable ?? 0) + 500;
  const newest = { ...found, history: { epochs: [], tables: [], ...found.history, nextTable } };
  const before = registered(ALL, { ...beginNumbers(emptyState(CLUSTER), nowMs), ...(epoch > 0 && { epoch }) });
  const state = rebuildFrom(before, newest, inputAt(nowMs));
  const rebuilt = toTopology(state, []);
  expect(rebuilt.tables).toEqual(newest.tables);
  expect(findTable(state, "orders")).toMatchObject({ owner: "", spec: { passwordHashes: PASSWORDS } });
  for (const [id, slots] of newest.assignments) {
    const expected = slots.map((slot) => (slot.consensus ? slot : { ...slot, term: REPORTED_TERM + 1 }));
    expect(rebuilt.assignments.get(id)).toEqual(expected);
    for (const replica of slots.flatMap(({ replicas }) => replicas))
      expect(state.counters.nextReplicaId).toBeGreaterThan(replica.id);
  }
  expect(state.epoch).toBeGreaterThan(newest.epoch);
  expect(state.counters.nextTableId).toBeGreaterThanOrEqual(nextTable);
  expect(isUnknownEpoch(state, newest.epoch)).toBe(false);
});

test("a rebuild that was interrupted after any transaction ends with the same tables and replicas", () => {
  const names = Array.from({ length: 150 }, (_, index) => `t${index}`);
  const newest = lose((state) => names.reduce((more, name) => withTable(more, name, { slots: 1 }), state));
  const input = inputAt(LOST_MS + 60_000);
  const before = registered(ALL, beginNumbers(emptyState(CLUSTER), input.nowMs));
  const drafts = diffStates(before, rebuildFrom(before, newest, input), new MetadataKeys("/p"));
  expect(drafts.length).toBeGreaterThan(2);
  const replicasOf = ({ assignments }: Pick<ClusterState, "assignments">) =>
    new Map([...assignments].map(([id, slots]) => [id, slots.map(({ replicas, leader }) => ({ replicas, leader }))]));
  for (const { state: partial } of drafts) {
    const state = rebuildFrom(partial, newest, input);
    expect(toTopology(state, []).tables).toEqual(newest.tables);
    expect(replicasOf(state)).toEqual(replicasOf(newest));
  }
});

test("after a metadata rebuild, the feature level does not rise until the managers receive the cluster's spec again", () => {
  expect(
    reachableLevel(rebuildFrom(registered(ALL), lose(undefined, MIN_FEATURE_LEVEL), inputAt(LOST_MS)), [
      MAX_FEATURE_LEVEL,
    ]),
  ).toBe(MIN_FEATURE_LEVEL);
});

test("a table that is being restored is still marked `isRestoring` after a metadata rebuild", () => {
  const newest = lose((state) => withTable(state, "clone", { slots: 1, restore: true }));
  expect(findTable(rebuildFrom(registered(ALL), newest, inputAt(LOST_MS)), "clone")?.table.isRestoring).toBe(true);
});
