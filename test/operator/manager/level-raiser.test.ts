import { expect, test } from "vitest";
import { planState } from "../../../operator/manager/core/plan.ts";
import { recordStart } from "../../../operator/manager/core/registration.ts";
import { LevelRaiser } from "../../../operator/manager/level-raiser.ts";
import { clusterWith, planContext, registerRequest, withTable } from "../../support/managers/cluster-states.ts";

/** Builds a new cluster in which only two of the three nodes have registered. */
function lateCluster(maxFeatureLevel: number) {
  const whole = clusterWith(["", "", ""]);
  let state: typeof whole = { ...whole, nodes: new Map() };
  for (const number of [0, 1]) state = recordStart(state, registerRequest(number, { maxFeatureLevel }));
  return withTable(state, "orders");
}

const raiser = () => new LevelRaiser({ managerLevels: () => [2], archiverLevel: () => 2, isHealthy: () => false });

test("a new cluster raises its feature level once all nodes have joined, or earlier if a table needs it", () => {
  expect(raiser().raise(lateCluster(2), 0).settings.featureLevel).toBe(1);
  const raised = raiser().raise(withTable(lateCluster(2), "default", { leaders: "Together" }), 0);
  expect(raised.settings.featureLevel).toBe(2);
  expect(planState(raised, planContext({ nowMs: 60_000 })).assignments.size).toBe(2);
});

test("a table that needs a higher feature level does not raise the level above what the nodes support", () => {
  const state = withTable(lateCluster(1), "default", { leaders: "Together" });
  expect(raiser().raise(state, 0).settings.featureLevel).toBe(1);
});

test("the feature level does not rise until an older archiver is upgraded", () => {
  let archiverLevel = 1;
  const waiting = new LevelRaiser({
    managerLevels: () => [2],
    archiverLevel: () => archiverLevel,
    isHealthy: () => true,
  });
  const levelAt = (hour: number) => waiting.raise(lateCluster(2), hour * 3_600_000).settings.featureLevel;
  expect([levelAt(0), levelAt(1)]).toEqual([1, 1]);
  archiverLevel = 2;
  expect([levelAt(2), levelAt(3)]).toEqual([1, 2]);
});
