import { expect, test } from "vitest";
import { planState } from "../../../operator/manager/core/plan.ts";
import { recordStart } from "../../../operator/manager/core/registration.ts";
import { LevelRaiser } from "../../../operator/manager/level-raiser.ts";
import { clusterWith, planContext, registerRequest, withTable } from "../../support/managers/cluster-states.ts";

/** A new cluster of which two of three nodes have come. */
function lateCluster(maxFeatureLevel: number) {
  const whole = clusterWith(["", "", ""]);
  let state: typeof whole = { ...whole, nodes: new Map() };
  for (const number of [0, 1]) state = recordStart(state, registerRequest(number, { maxFeatureLevel }));
  return withTable(state, "orders");
}

const raiser = () => new LevelRaiser({ managerLevels: () => [2], isHealthy: () => false });

test("a new cluster waits for all its nodes, unless a table needs the level", () => {
  expect(raiser().raise(lateCluster(2), 0).settings.featureLevel).toBe(1);
  const raised = raiser().raise(withTable(lateCluster(2), "default", { leaders: "Together" }), 0);
  expect(raised.settings.featureLevel).toBe(2);
  expect(planState(raised, planContext({ nowMs: 60_000 })).assignments.size).toBe(2);
});

test("no table raises it above what the nodes know", () => {
  const state = withTable(lateCluster(1), "default", { leaders: "Together" });
  expect(raiser().raise(state, 0).settings.featureLevel).toBe(1);
});
