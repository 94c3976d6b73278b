import { expect, test } from "vitest";
import { replicaId, tableId } from "../../../../../node/meta/ids.ts";
import type { SlotAssignment } from "../../../../../node/meta/topology/topology.ts";
import { emptyState } from "../../../../../operator/manager/core/cluster-state.ts";
import { bookRooms } from "../../../../../operator/manager/moves/core/disk-rooms.ts";
import { CLUSTER, nodeIdOf } from "../../../../support/topology-arbitrary.ts";

test("a node's free disk space is reserved first for incoming moves, and then for newly added replicas, smallest first", () => {
  const [table, node] = [tableId(1), nodeIdOf(1)];
  const missingBytes = [40, 30, 50, 10];
  const slots = missingBytes.map((_, index): SlotAssignment => {
    const [leader, learner] = [replicaId(2 * index + 1), replicaId(2 * index + 2)];
    const replicas = [{ id: leader, node: nodeIdOf(0) }, { id: learner, node, isLearner: true } as const];
    const moves = [undefined, undefined, { from: leader, to: learner }, { from: learner }];
    return { term: 1, leader: 0, replicas, ...(moves[index] && { move: moves[index] }) };
  });
  const { roomOf, overflowsOf } = bookRooms(
    { ...emptyState(CLUSTER), assignments: new Map([[table, slots]]) },
    { freeBytesOf: () => 100, missingBytesOf: ({ index }) => missingBytes[index] ?? 0 },
  );
  expect([roomOf(node), overflowsOf(table)]).toEqual([20, [{ slot: 0, node }]]);
});
