import { expect, test } from "vitest";
import { reachableLevel, withLevel } from "../../../../operator/manager/core/feature-level.ts";
import { recordStart } from "../../../../operator/manager/core/registration.ts";
import { clusterWith, registerRequest } from "../../../support/managers/cluster-states.ts";

/** Builds a cluster of two nodes with the given maximum feature levels. If `hold` is set, the spec pins that level. */
function cluster(levels: readonly [number, number], hold?: number) {
  let state = withLevel(clusterWith(["", ""]), 1);
  for (const [number, maxFeatureLevel] of levels.entries()) {
    state = recordStart(state, registerRequest(number, { maxFeatureLevel, startId: "7".repeat(32) }));
  }
  const { desired } = state.settings;
  if (desired === undefined || hold === undefined) return state;
  const spec = { ...desired.spec, featureLevel: hold };
  return { ...state, settings: { ...state.settings, desired: { ...desired, spec } } };
}

test("the feature level rises to the highest that all nodes and managers support and the spec allows", () => {
  expect(reachableLevel(cluster([3, 4]), [5, 4])).toBe(3);
  expect(reachableLevel(cluster([3, 4]), [5, 2])).toBe(2);
  expect(reachableLevel(cluster([3, 4], 2), [5, 5])).toBe(2);
  expect(reachableLevel(cluster([3, 4], 9), [5, 5])).toBe(3);
});

test("the feature level never falls, and does not rise while no node or no manager has reported its supported level", () => {
  const risen = withLevel(cluster([3, 4], 1), 3);
  expect(reachableLevel(risen, [5])).toBe(3);
  expect(reachableLevel(withLevel(cluster([1, 4]), 3), [5])).toBe(3);
  expect(reachableLevel(cluster([3, 4]), [])).toBe(1);
  expect(reachableLevel(withLevel(clusterWith([]), 1), [5])).toBe(1);
});
