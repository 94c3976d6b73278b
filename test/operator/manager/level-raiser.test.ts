import { expect, test } from "vitest";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { type ClusterState, emptyState } from "../../../operator/manager/core/cluster-state.ts";
import { withLevel } from "../../../operator/manager/core/feature-level.ts";
import { recordStart } from "../../../operator/manager/core/registration.ts";
import { LevelRaiser } from "../../../operator/manager/level-raiser.ts";
import { clusterWith, registerRequest } from "../../support/managers/cluster-states.ts";
import { CLUSTER } from "../../support/topology-arbitrary.ts";

const EMPTY = emptyState(CLUSTER);
const EXISTING = withLevel(clusterWith(["", ""]), MIN_FEATURE_LEVEL);

function levelAfterSpec(state: ClusterState, { held = MAX_FEATURE_LEVEL, manager = MAX_FEATURE_LEVEL } = {}): number {
  const raiser = new LevelRaiser({
    managerLevels: () => [MAX_FEATURE_LEVEL, manager],
    archiverLevel: () => MAX_FEATURE_LEVEL,
    isHealthy: () => false,
  });
  const spec = { nodes: 3, adminPasswordHashes: [], featureLevel: held };
  return raiser.raiseForCluster(state, { owner: "o", generation: 1, spec }).settings.featureLevel;
}

test("a new cluster's first spec raises it to the highest feature level at once, unless the spec holds the level", () => {
  expect(levelAfterSpec(EMPTY)).toBe(MAX_FEATURE_LEVEL);
  expect(levelAfterSpec(EMPTY, { held: MIN_FEATURE_LEVEL })).toBe(MIN_FEATURE_LEVEL);
});

test("a new cluster does not rise above the level that its managers and nodes support", () => {
  expect(levelAfterSpec(EMPTY, { manager: MIN_FEATURE_LEVEL })).toBe(MIN_FEATURE_LEVEL);
  const withOldNode = recordStart(EMPTY, registerRequest(0, { maxFeatureLevel: MIN_FEATURE_LEVEL }));
  expect(levelAfterSpec(withOldNode)).toBe(MIN_FEATURE_LEVEL);
});

test("a spec does not raise the level of an existing cluster, or of metadata that is being rebuilt", () => {
  expect(levelAfterSpec(EXISTING)).toBe(MIN_FEATURE_LEVEL);
  expect(levelAfterSpec({ ...EMPTY, settings: { ...EMPTY.settings, isRebuilding: true } })).toBe(MIN_FEATURE_LEVEL);
});

test("the feature level does not rise until an older archiver is upgraded", () => {
  let archiverLevel = MIN_FEATURE_LEVEL;
  const waiting = new LevelRaiser({
    managerLevels: () => [MAX_FEATURE_LEVEL],
    archiverLevel: () => archiverLevel,
    isHealthy: () => true,
  });
  const levelAt = (hour: number) => waiting.raise(EXISTING, hour * 3_600_000).settings.featureLevel;
  expect([levelAt(0), levelAt(1)]).toEqual([MIN_FEATURE_LEVEL, MIN_FEATURE_LEVEL]);
  archiverLevel = MAX_FEATURE_LEVEL;
  expect([levelAt(2), levelAt(3)]).toEqual([MIN_FEATURE_LEVEL, MAX_FEATURE_LEVEL]);
});
