import { expect, test } from "vitest";
import { findLevelFaults } from "../../../../../operator/api/v1alpha1/cluster/level-faults.ts";

test.each([
  ["", "0.9.0", undefined],
  ["8", "0.9.0", undefined],
  ["9", "0.9.0", undefined],
  ["7", "0.8.0", undefined],
  ["7", "0.9.0", 'version 0.9.0 cannot be held at level 7: set this field to "8", or remove it'],
  ["6", "0.8.0", 'version 0.8.0 cannot be held at level 6: set this field to "7", or remove it'],
  ["0.1", "0.9.0", expect.stringContaining("knows feature levels up to 9")],
  ["99", "0.8.0", expect.stringContaining("knows feature levels up to 9")],
])("the feature level can be held only where the version runs: %j with %s", (featureLevel, version, reason) => {
  expect(findLevelFaults({ featureLevel }, version)[0]?.reason).toEqual(reason);
});
