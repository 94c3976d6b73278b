import { expect, test } from "vitest";
import { findLevelFaults } from "../../../../../operator/api/v1alpha1/cluster/level-faults.ts";

test.each([
  ["", "0.8.0", undefined],
  ["7", "0.8.0", undefined],
  ["8", "0.8.0", undefined],
  ["6", "0.7.0", undefined],
  ["6", "0.8.0", 'version 0.8.0 cannot be held at level 6: set this field to "7", or remove it'],
  ["0.1", "0.8.0", expect.stringContaining("knows feature levels up to 8")],
  ["99", "0.7.0", expect.stringContaining("knows feature levels up to 8")],
])("the feature level can be held only where the version runs: %j with %s", (featureLevel, version, reason) => {
  expect(findLevelFaults({ featureLevel }, version)[0]?.reason).toEqual(reason);
});
