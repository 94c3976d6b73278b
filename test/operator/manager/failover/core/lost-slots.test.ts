import { expect, test } from "vitest";
import { REPLICA_CATCHING_UP, REPLICA_COPYING } from "../../../../../node/meta/api/manager-api.ts";
import type { SlotAssignment } from "../../../../../node/meta/topology/topology.ts";
import type { ClusterState, ObservedPosition } from "../../../../../operator/manager/core/cluster-state.ts";
import { planState } from "../../../../../operator/manager/core/plan.ts";
import { recordStart } from "../../../../../operator/manager/core/registration.ts";
import { acceptLoss, isLost } from "../../../../../operator/manager/failover/core/lost-slots.ts";
import {
  ASYNCHRONOUS,
  clusterWith,
  planContext,
  registerRequest,
  withTable,
} from "../../../../support/managers/cluster-states.ts";
import { nodeIdOf } from "../../../../support/topology-arbitrary.ts";

const at = (index: number, term = 1): ObservedPosition => ({ term, index, state: REPLICA_CATCHING_UP });
const slotOf = (state: ClusterState) => [...state.assignments.values()][0]?.[0] as SlotAssignment;
const leaderOf = (state: ClusterState) => slotOf(state).replicas[slotOf(state).leader]?.node;

/** Builds a slot whose replica on node i has `positions[i]`. Node 0 was the leader, and has returned with an empty disk. */
function afterLoss(positions: readonly (ObservedPosition | undefined)[], down: readonly number[] = []) {
  const spec = { slots: 1, replicas: positions.length, ...ASYNCHRONOUS };
  const placed = planState(withTable(clusterWith(["", "", ""]), "t", spec), planContext());
  const observed = planContext({ dead: [0, ...down].map(nodeIdOf), positionOf: (id) => positions[id - 1] });
  const state = planState(recordStart(placed, registerRequest(0, { nodeId: nodeIdOf(9) })), observed);
  return { state, observed, expectedEpoch: state.epoch };
}

test("a leader that lost its disk is replaced automatically if its log was empty, preferably by a follower with log entries", () => {
  expect(leaderOf(afterLoss([at(0), at(0)]).state)).toBe(nodeIdOf(1));
  expect(leaderOf(afterLoss([at(0), at(0, 2), at(5)]).state)).toBe(nodeIdOf(2));
});

test.each([
  ["had no follower", [at(5)]],
  ["has an empty follower", [at(5), at(0, 3)]],
  ["has an empty follower, and its leader never reported to this manager", [undefined, at(0)]],
])(
  "a slot whose leader lost its data stays leaderless until `accept-loss` is run, if the slot %s",
  (_name, positions) => {
    const { state, ...input } = afterLoss(positions);
    expect(leaderOf(state)).toBeUndefined();
    expect(isLost(state, slotOf(state), input.observed)).toBe(true);
    const result = acceptLoss(state, "t", input);
    if (!result.ok) throw new Error(result.fault.message);
    const after = planState(result.state, input.observed);
    const { term, replicas } = slotOf(after);
    expect(leaderOf(after)).toBeDefined();
    expect(term).toBeGreaterThan(positions.at(-1)?.term ?? 1);
    expect(replicas.filter(({ node }) => node !== nodeIdOf(0))).toHaveLength(positions.length);
    expect(after.counters.nextReplicaId).toBe(state.counters.nextReplicaId + 1);
    expect(acceptLoss(after, "t", { ...input, expectedEpoch: 99 })).toEqual({ ok: true, state: after });
  },
);

test.each([
  ["is down", afterLoss([at(0), at(0), at(0)], [2])],
  ["has not reported", afterLoss([at(0), at(0), undefined])],
  ["is receiving a snapshot", afterLoss([at(5), at(0), { ...at(0), state: REPLICA_COPYING }])],
])("`accept-loss` does not make an empty replica the leader while another replica %s", (_name, { state, ...input }) => {
  expect(leaderOf(state)).toBeUndefined();
  expect(acceptLoss(state, "t", input)).toEqual({ ok: true, state });
});

test("accept-loss is refused if the table is unknown, the epoch has changed, or no node can take the slot", () => {
  const { state, ...input } = afterLoss([at(5)], [1, 2, 9]);
  expect(acceptLoss(state, "u", input)).toMatchObject({ fault: { message: "there is no table u" } });
  expect(acceptLoss(state, "t", { ...input, expectedEpoch: 99 })).toMatchObject({ fault: { code: "EpochChanged" } });
  expect(acceptLoss(state, "t", input)).toMatchObject({ fault: { message: expect.stringContaining("no node can") } });
});
