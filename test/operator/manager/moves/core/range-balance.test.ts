/** Placement and moves of Range tables: any number of slots, of very different sizes. */

import { expect, test } from "vitest";
import { Prng } from "../../../../../node/base/prng.ts";
import { type ClusterState, usableNodes } from "../../../../../operator/manager/core/cluster-state.ts";
import { planState } from "../../../../../operator/manager/core/plan.ts";
import { leaderNodeOf } from "../../../../../operator/manager/core/slot-changes.ts";
import type { MoveView } from "../../../../../operator/manager/moves/core/move-layout.ts";
import { planMoves } from "../../../../../operator/manager/moves/core/plan-moves.ts";
import { clusterWith, planContext, withTable } from "../../../../support/managers/cluster-states.ts";
import { ALL_WELL, withMove, withNodes } from "../../../../support/managers/planned-clusters.ts";
import { seeds } from "../../../../support/random-budget.ts";

const UNITS = { bytes: 2 ** 30, opsPerSecond: 4000 };
type Kind = keyof typeof UNITS;

const listOf = <T>(length: number, make: (index: number) => T): T[] =>
  Array.from({ length }, (_, index) => make(index));
const slotsOf = (state: ClusterState) => [...state.assignments.values()].flat();

function place(nodes: number, ranges: number, replicas = 1): ClusterState {
  const splitKeys = listOf(ranges - 1, (index) => `${1000 + index}`);
  const state = withTable(clusterWith(listOf(nodes, () => "")), "t", { splitKeys, replicas });
  return planState(state, planContext({ nowMs: 1e6 }));
}

function weighing(kind: Kind, sizes: readonly number[]): MoveView {
  const none = new Float64Array(sizes.length);
  const loads = { bytes: none, opsPerSecond: none, [kind]: Float64Array.from(sizes, (size) => size * UNITS[kind]) };
  return { ...ALL_WELL, loadsOf: () => loads };
}

function settle(state: ClusterState, view: MoveView, roundsLeft = 20): ClusterState {
  const { moves } = planMoves(state, view);
  if (moves.length === 0) return state;
  expect(roundsLeft, "planning ends").toBeGreaterThan(0);
  return settle(moves.reduce(withMove, state), view, roundsLeft - 1);
}

function sumByNode(state: ClusterState, sizes: readonly number[]): number[] {
  const slots = slotsOf(state);
  const sums = usableNodes(state).map(({ id }) =>
    sizes.reduce((sum, size, slot) => (slots[slot]?.replicas.some(({ node }) => node === id) ? sum + size : sum), 0),
  );
  return sums.sort((a, b) => a - b);
}

test.each([2, 3, 5, 7, 100, 1023, 1024])(
  "ranges are placed evenly, and adjacent ranges have different leaders: %i ranges",
  (count) => {
    const state = place(3, count, 2);
    const leaders = slotsOf(state).map(leaderNodeOf);
    const led = usableNodes(state).map(({ id }) => leaders.filter((node) => node === id).length);
    expect(leaders).toHaveLength(count);
    expect(Math.max(...led) - Math.min(...led)).toBeLessThanOrEqual(1);
    expect(leaders.filter((node, slot) => node === leaders[slot - 1])).toEqual([]);
    expect(planMoves(state, ALL_WELL).moves).toEqual([]);
  },
);

test.each<[string, ClusterState, number[], number[]]>([
  ["one node has all large ranges", place(3, 12), listOf(12, (i) => (i % 3 === 0 ? 50 : 0)), [50, 50, 100]],
  ["one node has no large range", place(3, 27), listOf(27, (i) => (i % 3 < 2 ? 50 : 0)), [300, 300, 300]],
  ["two nodes join", withNodes(place(2, 26), ["", ""]), listOf(26, (i) => (i < 4 ? 50 : 0)), [50, 50, 50, 50]],
  [
    "five of 1,000 ranges are large",
    place(5, 1000, 2),
    listOf(1000, (i) => (i % 200 === 0 ? 100 : 0)),
    [200, 200, 200, 200, 200],
  ],
])("balancing moves large ranges, not empty ones: %s", (_what, state, sizes, sums) => {
  const view = weighing("bytes", sizes);
  expect(sumByNode(settle(state, view), sizes)).toEqual(sums);
  expect(planMoves(state, view).moves.length).toBeLessThanOrEqual(10);
});

test("balancing puts two busy ranges on different nodes, but moves neither tiny ranges nor a range that dwarfs all others", () => {
  const busy = [5, 0, 0, 5, 0, 0];
  expect(sumByNode(settle(place(3, 6), weighing("opsPerSecond", busy)), busy)).toEqual([0, 5, 5]);
  const moved = (sizes: number[]) => planMoves(place(3, 6), weighing("bytes", sizes)).moves.map(({ slot }) => slot);
  expect(moved([100, 1, 1, 1, 1, 1])).toEqual([3]);
  expect(moved([0.3, 0, 0, 0.3, 0, 0])).toEqual([]);
});

test.each(seeds({ first: 1, count: 10 }))(
  "balancing ranges by size terminates, and never raises the largest node load: seed %i",
  (seed) => {
    const random = new Prng(seed);
    // Sizes are whole GiB and at least 1, so that the planner's weight for a range is exactly 4 × size − 0.5.
    const sizes = listOf(2 + random.nextBelow(60), () => 2 ** random.nextBelow(8));
    const state = withNodes(
      place(2 + random.nextBelow(4), sizes.length, 1 + random.nextBelow(2)),
      listOf(random.nextBelow(3), () => ""),
    );
    const weights = sizes.map((size) => 4 * size - 0.5);
    const after = settle(state, weighing("bytes", sizes));
    const [before, sums] = [sumByNode(state, weights), sumByNode(after, weights)];
    expect(Math.max(...sums)).toBeLessThanOrEqual(Math.max(...before));
    expect(0.95 * Math.max(...sums) - 1.05 * Math.min(...sums)).toBeLessThanOrEqual(Math.max(...weights) + 1);
  },
);
