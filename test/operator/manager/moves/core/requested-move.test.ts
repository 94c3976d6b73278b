import { expect, test } from "vitest";
import { tableId } from "../../../../../node/meta/ids.ts";
import { beginRequestedMove } from "../../../../../operator/manager/moves/core/requested-move.ts";
import { planContext } from "../../../../support/managers/cluster-states.ts";
import { ALL_WELL, placedCluster, withNodes } from "../../../../support/managers/planned-clusters.ts";
import { nodeIdOf } from "../../../../support/topology-arbitrary.ts";

const state = withNodes(placedCluster([..."ab"], [{ slots: 1, replicas: 2, placement: { zones: ["a", "b"] } }]), [
  ..."abc",
]);
const view = {
  ...ALL_WELL,
  ...planContext(),
  isAbsent: () => false,
  reportOf: () => undefined,
  grantedUntilMs: () => 0,
};
const requestFor = (to: number) => ({
  table: tableId(1),
  slot: 0,
  slotCount: 1,
  expectedEpoch: 0,
  from: nodeIdOf(0),
  to: nodeIdOf(to),
});

test.each([
  [3, "zone b has a replica already"],
  [4, "placement does not allow"],
])("a manual move that the planner would undo is refused: to node %i, %s", (to, text) => {
  expect(beginRequestedMove(state, requestFor(to), view)).toMatchObject({
    fault: { message: expect.stringContaining(text) },
  });
});

test("repeating a move request succeeds and changes nothing, even with an outdated epoch", () => {
  const first = beginRequestedMove(state, requestFor(2), view);
  const begun = { ...(first.ok ? first.state : state), epoch: 1 };
  expect(beginRequestedMove(begun, requestFor(2), view)).toEqual({ ok: true, state: begun });
});
