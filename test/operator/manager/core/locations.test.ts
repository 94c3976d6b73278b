/** Properties of the planner on nodes that share machines and zones. The best placement is found by trying all of them. */

import assert from "node:assert/strict";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { type ClusterState, usableNodes } from "../../../../operator/manager/core/cluster-state.ts";
import { putCluster } from "../../../../operator/manager/core/desired-state.ts";
import { locate } from "../../../../operator/manager/core/locations.ts";
import { planState } from "../../../../operator/manager/core/plan.ts";
import { haveSameNodes } from "../../../../operator/manager/core/together.ts";
import { planMoves } from "../../../../operator/manager/moves/core/plan-moves.ts";
import { describeSpread } from "../../../../operator/manager/moves/core/replica-spread.ts";
import { beginRequestedMove } from "../../../../operator/manager/moves/core/requested-move.ts";
import { clusterWith, planContext, withTable } from "../../../support/managers/cluster-states.ts";
import { ALL_WELL, withMove, withNodes } from "../../../support/managers/planned-clusters.ts";
import { budget } from "../../../support/random-budget.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

/** The first letter of a machine's name is its zone. */
const MACHINES = ["a1", "a2", "a3", "b1", "b2", "c1"];
const LABELS = Object.fromEntries(MACHINES.map((machine) => [machine, machine.charAt(0)]));

/** Puts node i on `machines[i]`. Adds nodes if the list has more machines than the cluster has nodes. */
function onMachines(state: ClusterState, machines: readonly string[], machineZones = LABELS): ClusterState {
  const grown = withNodes(state, machines.slice(state.nodes.size).fill(""));
  const nodes = new Map(
    [...grown.nodes].map(([id, record], i) => [id, { ...record, machine: machines[i] ?? record.machine }]),
  );
  const spec = { nodes: nodes.size, adminPasswordHashes: [], machineZones };
  const put = putCluster({ ...grown, nodes }, { owner: "o", generation: 1, spec });
  assert(put.ok);
  return put.state;
}

function declare(state: ClusterState, tables: readonly Partial<TableSpec>[]): ClusterState {
  const declared = tables.reduce((next, spec, i) => withTable(next, `t${i}`, spec), state);
  return planState(declared, planContext({ nowMs: 1e6 }));
}

function placed(machines: readonly string[], tables: readonly Partial<TableSpec>[], labels = LABELS): ClusterState {
  return declare(onMachines(clusterWith([]), machines, labels), tables);
}

/** Applies one move at a time and then plans again, as a manager does, until no moves are left. */
function settle(start: ClusterState, choice = 0, check = (_before: ClusterState, _after: ClusterState) => {}) {
  for (let count = 0, state = start; count < 500; count++) {
    const bySlot = [...Map.groupBy(planMoves(state, ALL_WELL).moves, ({ table, slot }) => `${table}/${slot}`).values()];
    if (bySlot.length === 0) return state;
    const next = withMove(state, present(bySlot[(choice * count) % bySlot.length]?.[0], "a move"));
    check(state, next);
    state = next;
  }
  throw new Error("the moves have no end");
}

/** Scores a placement, where lower is better: 100 for each pair of replicas on one machine, plus 1 for each pair in one zone. */
function scoreOf(machines: readonly string[]): number {
  const pairs = machines.flatMap((a, i) => machines.slice(0, i).map((b) => (a === b ? 101 : Number(a[0] === b[0]))));
  return pairs.reduce((sum, pair) => sum + pair, 0);
}

function subsetsOf([first, ...rest]: readonly string[], size: number): string[][] {
  if (size === 0) return [[]];
  return first === undefined
    ? []
    : [...subsetsOf(rest, size - 1).map((one) => [first, ...one]), ...subsetsOf(rest, size)];
}

function scoresOf(state: ClusterState): number[][] {
  return [...state.assignments.values()].map((slots) =>
    slots.map(({ replicas }) => scoreOf(replicas.map(({ node }) => state.nodes.get(node)?.machine ?? ""))),
  );
}

function assertBest(state: ClusterState): void {
  const machines = usableNodes(state).map(({ id }) => state.nodes.get(id)?.machine ?? "");
  const scores = scoresOf(state);
  for (const [i, [id, slots]] of [...state.assignments].entries()) {
    const { replicas, leaders } = present(state.tables.get(id), "a table").table;
    const count = Math.min(replicas, machines.length);
    assert.deepEqual(new Set(slots.map((slot) => slot.replicas.length)), new Set([count]));
    assert.deepEqual(new Set(scores[i]), new Set([Math.min(...subsetsOf(machines, count).map(scoreOf))]));
    if (leaders === "Together") assert(haveSameNodes(slots));
  }
}

const machinesArbitrary = fc.array(fc.constantFrom(...MACHINES), { minLength: 1, maxLength: 8 });
const desiredArbitrary = fc.record({
  replicas: fc.integer({ min: 1, max: 4 }),
  leaders: fc.constantFrom("Spread", "Together"),
});
const tablesArbitrary = fc.tuple(desiredArbitrary, desiredArbitrary).map(([large, small]) => [
  { ...large, slots: 16 },
  { ...small, slots: 2 },
]);

test("a new table is spread over machines and zones as well as possible, so none of its replicas has to move", async () => {
  await fc.assert(
    fc.property(machinesArbitrary, tablesArbitrary, (machines, tables) => {
      const state = placed(machines, tables);
      assertBest(state);
      assert(planMoves(state, ALL_WELL).moves.every(({ isNeeded }) => !isNeeded));
    }),
    { numRuns: budget(200) },
  );
});

test("after nodes join or change machines, moves reach the best spread of replicas, and no move worsens a slot's spread", async () => {
  const neverWorse = (before: ClusterState, after: ClusterState) => {
    const old = scoresOf(before).flat();
    assert(
      scoresOf(after)
        .flat()
        .every((score, i) => score <= (old[i] ?? 0)),
    );
  };
  await fc.assert(
    fc.property(machinesArbitrary, machinesArbitrary, tablesArbitrary, fc.nat(20), (first, second, tables, choice) => {
      const moved = planState(onMachines(placed(first, tables), second), planContext());
      const end = settle(moved, choice, neverWorse);
      assertBest(end);
      assert(describeSpread(end)?.colocations.every(({ reason }) => reason === "TooFewMachines"));
    }),
    { numRuns: budget(150) },
  );
});

test("moves reach the best placement after a replica count change, a switch to Together and a drain", async () => {
  const inputs = [machinesArbitrary, tablesArbitrary, tablesArbitrary, fc.nat(20)] as const;
  await fc.assert(
    fc.property(...inputs, (machines, before, after, choice) => {
      const state = declare(placed([...machines, "a1", "b1", "a2", "a1"], before), after);
      const [id, record] = present([...state.nodes][choice % state.nodes.size], "a node");
      const nodes = new Map(state.nodes).set(id, { ...record, node: { ...record.node, state: "draining" } });
      assertBest(settle({ ...state, nodes }, choice));
    }),
    { numRuns: budget(150) },
  );
});

test("scaling from three to five nodes on three machines stays balanced, and no slot's replicas share a machine", () => {
  const three = placed(["a1", "a2", "a3"], [{ slots: 64, replicas: 2 }]);
  const five = settle(onMachines(three, ["a1", "a2", "a3", "a1", "a2"]));
  const held = [...five.assignments.values()].flat().flatMap(({ replicas }) => replicas.map(({ node }) => node));
  expect([...Map.groupBy(held, String).values()].map(({ length }) => length).sort()).toEqual([25, 25, 26, 26, 26]);
  expect(new Set(scoresOf(five).flat())).toEqual(new Set([1]));
});

test("a machine's zone label is used only for a node without its own zone, and never satisfies placement.zones", () => {
  const zoned = onMachines(clusterWith(["x", ""]), ["a1", "b1"]);
  expect(usableNodes(zoned).map((node) => locate(zoned, node).zone)).toEqual(["x", "b"]);
  expect(placed(["a1", "b1"], [{ placement: { zones: ["a"] } }]).assignments.size).toBe(0);
});

test("`pika move` refuses a target node whose machine already has another replica of the slot", () => {
  const state = onMachines(placed(["a1", "a2"], [{ slots: 1, replicas: 2 }]), ["a1", "a2", "a2"]);
  const view = {
    ...ALL_WELL,
    ...planContext(),
    isAbsent: () => false,
    reportOf: () => undefined,
    grantedUntilMs: () => 0,
  };
  const request = { table: tableId(1), slot: 0, slotCount: 1, expectedEpoch: 0, from: nodeIdOf(0), to: nodeIdOf(2) };
  expect(beginRequestedMove(state, request, view)).toMatchObject({
    fault: { message: expect.stringContaining("machine a2 has a replica already") },
  });
});

test.each([
  [
    ["a1", "a1"],
    "TooFewMachines",
    "share a machine (a1), because the table has 2 replicas and its nodes run on 1 machine",
  ],
  [["a1", "a1", "a2"], "SharedMachine", "share a machine (a1)"],
  [["a1", "a2", "b1"], "SharedZone", "in one zone"],
])("replicas that share a machine or a zone are reported with the cause: machines %j, %s", (machines, reason, text) => {
  const state = onMachines(placed(["a1", "b1"], [{ slots: 4, replicas: 2 }]), machines);
  expect(describeSpread(state)?.colocations).toEqual([
    { reason, table: "t0", slots: 4, text: expect.stringContaining(text) },
  ]);
});

test("replicas are not reported as colocated if their machines are unknown, or if they merely share the cluster's only zone", () => {
  expect(describeSpread(declare(clusterWith(["a", "b", "c"]), [{}]))).toBeUndefined();
  expect(describeSpread(placed(["a1", "a2"], [{}]))).toEqual({ machines: 2, zones: 1, colocations: [] });
});

test.each([
  [["a1", "a1", "a2"], "a1"],
  [["a1", "a1", "a2", "a2"], undefined],
  [["a1", "a1", "a2", "a2", "a3"], undefined],
])(
  "describeSpread finds the machine that has a majority of the nodes: machines %j, result %s",
  (machines, majority) => {
    expect(describeSpread(placed(machines, [{}]))?.majorityMachine).toBe(majority);
  },
);

test.each([
  [["a1", "a2", "b1"], "a"],
  [["a1", "a2", "b1", "b2"], undefined],
  [["a1", "a2", "unlabelled"], undefined],
])("describeSpread finds the zone that has a majority of the nodes: machines %j, zone %s", (machines, majority) => {
  expect(describeSpread(placed(machines, [{}]))?.majorityZone).toBe(majority);
});

test("a zone with a majority of the nodes is reported even if machines are unknown", () => {
  expect(describeSpread(clusterWith(["a", "a", "b"]))).toMatchObject({ majorityZone: "a", colocations: [] });
});

test.each([
  [["a1", "a1", "b1"], 3, "a1", "a"],
  [["a1", "a1", "b1"], 4, undefined, undefined],
  [["a1", "a1"], 3, undefined, undefined],
  [["a1", "a1", "a1", "b1"], 5, "a1", "a"],
])(
  "the majority machine or zone must hold over half of the desired nodes: machines %j and %i desired give machine %s, zone %s",
  (machines, nodes, machine, zone) => {
    const start = placed(machines, [{}]);
    const put = putCluster(start, {
      owner: "o",
      generation: 9,
      spec: { ...start.settings.desired?.spec, nodes, adminPasswordHashes: [] },
    });
    assert(put.ok);
    const spread = describeSpread(put.state);
    expect([spread?.majorityMachine, spread?.majorityZone]).toEqual([machine, zone]);
  },
);
