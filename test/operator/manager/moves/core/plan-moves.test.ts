import { expect, test } from "vitest";
import { present } from "../../../../../node/base/assert.ts";
import { Prng } from "../../../../../node/base/prng.ts";
import { REPLICA_IN_SYNC } from "../../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../../node/meta/ids.ts";
import { type ClusterState, usableNodes } from "../../../../../operator/manager/core/cluster-state.ts";
import { planState } from "../../../../../operator/manager/core/plan.ts";
import { findSlots } from "../../../../../operator/manager/core/slot-changes.ts";
import { haveSameNodes } from "../../../../../operator/manager/core/together.ts";
import type { FailoverView } from "../../../../../operator/manager/failover/core/failover.ts";
import type { MoveView } from "../../../../../operator/manager/moves/core/move-layout.ts";
import { chooseStarts } from "../../../../../operator/manager/moves/core/move-starts.ts";
import { drainNode } from "../../../../../operator/manager/moves/core/node-steps.ts";
import { planMoves } from "../../../../../operator/manager/moves/core/plan-moves.ts";
import { planContext, withTable } from "../../../../support/managers/cluster-states.ts";
import { ALL_WELL, placedCluster, withMove, withNodes } from "../../../../support/managers/planned-clusters.ts";
import { seeds } from "../../../../support/random-budget.ts";
import { nodeIdOf } from "../../../../support/topology-arbitrary.ts";

const GiB = 2 ** 30;
const plain = (count: number): string[] => Array(count).fill("");
const holdsOf = (state: ClusterState) =>
  usableNodes(state).map(
    ({ id }) => findSlots(state, ({ replicas }) => replicas.some(({ node }) => node === id)).length,
  );
const settled = (state: ClusterState, view = ALL_WELL) => planMoves(state, view).moves.reduce(withMove, state);

function drained(state: ClusterState, number: number): ClusterState {
  const step = drainNode(state, nodeIdOf(number), { expectedEpoch: state.epoch, isDraining: true, owner: "o" });
  return step.ok ? step.state : state;
}

function weighing(kind: "bytes" | "opsPerSecond", values: readonly number[]): MoveView {
  const none = new Float64Array(values.length);
  return { ...ALL_WELL, loadsOf: () => ({ bytes: none, opsPerSecond: none, [kind]: Float64Array.from(values) }) };
}

test("a table that was just placed stays where it is", () => {
  for (const zones of [...[1, 2, 3, 4, 5, 7].map(plain), [..."abc"], [..."abcabc"], [..."aab"]]) {
    for (const replicas of [1, 2, 3]) {
      const state = placedCluster(
        zones,
        [64, 16, 8].map((slots) => ({ slots, replicas })),
      );
      expect(planMoves(state, ALL_WELL).moves, `${zones} × ${replicas}`).toEqual([]);
    }
  }
});

test("scaling 3 → 5 → 3 moves replicas only onto the new nodes, and then only off them", () => {
  const grown = withNodes(placedCluster(plain(3), [{ slots: 64, replicas: 2 }]), plain(2));
  expect([planMoves(grown, ALL_WELL).moves.length, holdsOf(settled(grown))]).toEqual([50, [26, 26, 26, 25, 25]]);
  const shrunk = drained(drained(settled(grown), 3), 4);
  expect([planMoves(shrunk, ALL_WELL).moves.length, holdsOf(settled(shrunk)).sort()]).toEqual([50, [42, 43, 43]]);
});

test("Together tables are distributed over new nodes", () => {
  const state = placedCluster(plain(2), Array(4).fill({ slots: 8, replicas: 2, leaders: "Together" }));
  expect(holdsOf(settled(withNodes(state, plain(2))))).toEqual([16, 16, 16, 16]);
});

test("in an otherwise empty table, a slot of 0.3 GiB causes no rebalancing, but a slot of 3 GiB does", () => {
  const state = placedCluster(plain(3), [{ slots: 16, replicas: 2 }]);
  const movesAt = (bytes: number) => planMoves(state, weighing("bytes", [bytes, ...Array(15).fill(0)])).moves;
  expect(movesAt(0.3 * GiB)).toEqual([]);
  expect(movesAt(3 * GiB)).not.toEqual([]);
});

test.each([
  ["bytes", GiB],
  ["opsPerSecond", 2000],
] as const)(
  "two heavy slots move to different nodes, and stay there when the measurements fluctuate: %s",
  (kind, unit) => {
    const state = placedCluster(plain(2), [{ slots: 16, replicas: 1 }]);
    const values = Array.from({ length: 16 }, (_, slot) => (slot < 2 ? 30 : 1) * unit);
    const after = settled(state, weighing(kind, values));
    const [first, second] = findSlots(after, () => true).map(({ slot }) => slot.replicas[0]?.node);
    expect(first).not.toBe(second);
    const noises = [0, 1].map((odd) =>
      weighing(
        kind,
        values.map((value, slot) => value * (slot % 2 === odd ? 0.85 : 1.15)),
      ),
    );
    const calm = noises.reduce((next, view) => settled(next, view), after);
    expect(noises.flatMap((view) => planMoves(calm, view).moves)).toEqual([]);
  },
);

test("a target node takes as many replicas as fit, and the rest are reported as NoRoom", () => {
  const state = drained(placedCluster(plain(2), [{ slots: 16, replicas: 1 }]), 1);
  const { moves, obstacles } = planMoves(state, { ...weighing("bytes", Array(16).fill(GiB)), roomOf: () => 3.5 * GiB });
  expect(moves).toHaveLength(3);
  expect(obstacles).toMatchObject([
    { reason: "NoRoom", nodes: ["demo-nodes-1"], text: expect.stringContaining("5 replicas stay") },
  ]);
});

test("a zone in a table's placement that has no node is reported as TooFewZones", () => {
  const state = placedCluster([..."aab"], [{ replicas: 2, placement: { zones: ["a", "c"] } }]);
  expect([holdsOf(state), planMoves(state, ALL_WELL).obstacles]).toMatchObject([
    [64, 64, 0],
    [{ reason: "TooFewZones" }],
  ]);
});

/** Returns a table that was placed on five nodes with `leaders: Spread`, and has just been changed to `leaders: Together`. */
function gathering(slots: number, replicas: number): ClusterState {
  const spread = placedCluster(plain(5), [{ slots, replicas }]);
  return planState(withTable(spread, "t0", { slots, replicas, leaders: "Together" }), planContext());
}

/** Applies the moves that a manager would start while the node `unready` is not ready, until none are left. */
function movedExceptTo(state: ClusterState, unready: NodeId, view: MoveView): ClusterState {
  for (let count = 0, next = state; count < 400; count++) {
    const starts = chooseStarts(next, planMoves(next, view).moves, { ...reportsOf(next, unready), ...view });
    if (starts.length === 0) return next;
    next = starts.reduce(withMove, next);
  }
  throw new Error("the moves have no end");
}

/** Returns a view in which all nodes are alive and all replicas are in sync, but the node `unready` has sent no report. */
function reportsOf(state: ClusterState, unready: NodeId): FailoverView {
  const slots = [...state.assignments.values()].flat();
  const terms = new Map(slots.flatMap(({ term, replicas }) => replicas.map(({ id }) => [id, term] as const)));
  const report = { lastHeardMs: 0, readySinceMs: 0, peers: [], keptEpoch: state.epoch, promises: new Map() };
  return {
    nowMs: 0,
    isAlive: () => true,
    isAbsent: () => false,
    grantedUntilMs: () => 0,
    reportOf: (node) => (node === unready ? undefined : report),
    positionOf: (replica) => ({ term: terms.get(replica) ?? 0, index: 1, state: REPLICA_IN_SYNC }),
  };
}

test.each([2, 4, 8].flatMap((slots) => [2, 3].map((replicas) => [slots, replicas] as const)))(
  "all slots of a Together table end up on the same nodes once a target that accepts no moves is excluded: %i slots × %i replicas",
  (slots, replicas) => {
    for (const refusing of [0, 1, 2, 3, 4].map(nodeIdOf)) {
      const waiting = movedExceptTo(gathering(slots, replicas), refusing, ALL_WELL);
      const done = movedExceptTo(waiting, refusing, { ...ALL_WELL, isExcludedTarget: (_, __, to) => to === refusing });
      expect([...done.assignments.values()].map(haveSameNodes)).toEqual([true]);
    }
  },
);

// Seed 44 is a regression case: one table's replicas must not move back and forth while another table's moves wait.
test.each([44, ...seeds({ first: 1, count: 10 })])(
  "moves converge to the desired state in whatever order they finish, seed %i",
  (seed) => {
    const random = new Prng(seed);
    const pick = <T>(list: readonly T[]) => present(list[random.nextBelow(list.length)], "a choice");
    for (let round = 0; round < 30; round++) {
      const names = pick([[""], [..."ab"], [..."abc"]]);
      const zones = (length: number) => Array.from({ length }, () => pick(names));
      const randomSpec = (slots: number) => ({
        slots,
        replicas: pick([1, 2, 3]),
        leaders: pick(["Spread", "Spread", "Together"] as const),
      });
      const sizes = [32, pick([1, 4]), pick([2, 16])];
      let state = drained(
        withNodes(placedCluster(zones(4), sizes.map(randomSpec)), zones(pick([0, 1, 4]))),
        pick([0, 1, 9]),
      );
      state = planState(
        sizes.reduce((next, slots, i) => withTable(next, `t${i}`, randomSpec(slots)), state),
        planContext(),
      );
      const loads = sizes.map((length) =>
        weighing(
          "bytes",
          Array.from({ length }, () => pick([0, 1, 1, 20]) * GiB),
        ),
      );
      const view: MoveView = pick([ALL_WELL, { ...ALL_WELL, loadsOf: (table) => loads[table - 1]?.loadsOf(table) }]);
      const waiting = movedExceptTo(state, nodeIdOf(random.nextBelow(8)), view);
      state = pick([state, waiting]);
      for (let count = 0; ; count++) {
        const bySlot = [...Map.groupBy(planMoves(state, view).moves, ({ table, slot }) => `${table}/${slot}`).values()];
        if (bySlot.length === 0) break;
        if (count > 400) throw new Error(`round ${round} has no end`);
        state = withMove(state, present(pick(bySlot)[0], "a move"));
      }
      const zoneOf = new Map(usableNodes(state).map(({ id, zone }) => [id, zone]));
      for (const [id, slots] of state.assignments) {
        const { replicas, leaders } = present(state.tables.get(id), "a table").table;
        const shapes = slots
          .map((slot) => slot.replicas.map(({ node }) => zoneOf.get(node)))
          .map((its) => `${its.length} ${new Set(its).size} ${its.includes(undefined)}`);
        expect([...new Set(shapes)]).toEqual([
          `${replicas} ${Math.min(replicas, new Set(zoneOf.values()).size)} false`,
        ]);
        const holds = holdsOf({ ...state, assignments: new Map([[id, slots]]) });
        if (leaders === "Together") expect(haveSameNodes(slots)).toBe(true);
        else if (names.length === 1 && view === ALL_WELL)
          expect(Math.max(...holds) - Math.min(...holds)).toBeLessThan(2);
      }
    }
  },
);
