import { expect, test } from "vitest";
import type { TableReply } from "../../../../../node/meta/api/manager-api.ts";
import { healthOfCluster } from "../../../../../operator/controllers/core/health/health.ts";
import { judgeBalanced, judgePlaced } from "../../../../../operator/controllers/status/core/balance.ts";
import { leads, moveSummary, observe } from "../../../../support/operator/cluster-observations.ts";

const blocked = (reason: string, table = "t") => moveSummary({ obstacles: [{ reason, table, text: "x", nodes: [] }] });

test.each([
  ["True", "Balanced", moveSummary()],
  ["False", "Moving", moveSummary({ pending: 1 })],
  ["False", "RebalanceNeeded", moveSummary({ isBalanced: false })],
  ["False", "InsufficientCapacity", blocked("NoRoom")],
  ["False", "MoveBlocked", blocked("OfALaterVersion")],
  ["Unknown", "ManagerSettling", undefined],
])("the managers' summary of moves sets the Balanced condition to %s with the reason %s", (status, reason, moves) => {
  const manager = leads(3, { moves });
  expect(judgeBalanced(manager, healthOfCluster(observe({}, { manager })))).toMatchObject({ status, reason });
});

const spec = { placement: { zones: ["a"] } };

test.each([
  [undefined, {}, blocked("NoRoom")],
  ["Placed", { isTogether: true }, blocked("NoRoom")],
  ["Moving", { isTogether: false }, blocked("NoRoom", "other")],
  ["InsufficientCapacity", { isTogether: false }, blocked("NoRoom")],
  ["WaitingForNodes", { spec }, undefined],
  ["Moving", { spec, misplaced: 2 }, undefined],
  ["Placed", { spec, misplaced: 0 }, undefined],
  ["InsufficientCapacity", { spec, misplaced: 0 }, blocked("TooFewZones")],
  ["InsufficientCapacity", { spec, misplaced: 0, isReady: false }, blocked("TooFewNodes")],
])("the Placed condition gets its reason from the table's state at the managers: %s for %j", (reason, over, moves) => {
  const known = { name: "t", spec: {}, isReady: true, findings: [], ...over } as unknown as TableReply;
  expect(judgePlaced(known, moves)[0]?.reason).toBe(reason);
});
