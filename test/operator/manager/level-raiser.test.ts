import { expect, test } from "vitest";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { type ClusterState, emptyState } from "../../../operator/manager/core/cluster-state.ts";
import { withLevel } from "../../../operator/manager/core/feature-level.ts";
import { recordStart } from "../../../operator/manager/core/registration.ts";
import { LevelRaiser } from "../../../operator/manager/level-raiser.ts";
import { findLevelBlockers, markProtected } from "../../../operator/manager/tables/core/protected-tables.ts";
import { clusterWith, registerRequest, withTable } from "../../support/managers/cluster-states.ts";
import { CLUSTER } from "../../support/topology-arbitrary.ts";

const EMPTY = emptyState(CLUSTER);
const EXISTING = withLevel(clusterWith(["", ""]), MIN_FEATURE_LEVEL);

function levelAfterSpec(state: ClusterState, { held = MAX_FEATURE_LEVEL, manager = MAX_FEATURE_LEVEL } = {}): number {
  const raiser = new LevelRaiser({
    managerLevels: () => [MAX_FEATURE_LEVEL, manager],
    archiverLevel: () => MAX_FEATURE_LEVEL,
    isHealthy: () => false,
    loadOf: () => undefined,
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
    loadOf: () => undefined,
  });
  const levelAt = (hour: number) => waiting.raise(EXISTING, hour * 3_600_000).settings.featureLevel;
  expect([levelAt(0), levelAt(1)]).toEqual([MIN_FEATURE_LEVEL, MIN_FEATURE_LEVEL]);
  archiverLevel = MAX_FEATURE_LEVEL;
  expect([levelAt(2), levelAt(3)]).toEqual([MIN_FEATURE_LEVEL, MAX_FEATURE_LEVEL]);
});

const listMarks = ({ tables }: ClusterState) => [...tables.values()].map(({ table }) => table.isProtected);

function afterAnHour(state: ClusterState, load: { isProtected?: true }): ClusterState {
  const raiser = new LevelRaiser({
    managerLevels: () => [MAX_FEATURE_LEVEL],
    archiverLevel: () => MAX_FEATURE_LEVEL,
    isHealthy: () => true,
    loadOf: () => load,
  });
  return markProtected(raiser.raise(raiser.raise(state, 0), 3_600_000));
}

test("the level waits for the tables whose remote clients it would lock out, and a finding names them", () => {
  const guarded = { isProtected: true } as const;
  const bare = withTable(withTable(withTable(EXISTING, "b"), "a"), "c", { passwordHashes: ["a".repeat(64)] });
  expect(afterAnHour(bare, guarded)).toBe(bare);
  expect(listMarks(bare)).toEqual([undefined, undefined, undefined]);
  expect(findLevelBlockers(bare, () => guarded)).toMatchObject([{ reason: "AccessUndeclared", tables: ["a", "b"] }]);
  const declared = withTable(withTable(bare, "a", { access: "Open" }), "b", { passwordHashes: ["b".repeat(64)] });
  expect(findLevelBlockers(declared, () => guarded)).toEqual([]);
  const risen = afterAnHour(declared, guarded);
  expect(risen.settings.featureLevel).toBe(MAX_FEATURE_LEVEL);
  expect(listMarks(risen)).toEqual([undefined, undefined, undefined]);
});

test("the level does not wait if no node would refuse a client, and the tables are marked for later nodes", () => {
  const bare = withTable(EXISTING, "a");
  expect(findLevelBlockers(bare, () => ({}))).toEqual([]);
  const risen = afterAnHour(bare, {});
  expect(risen.settings.featureLevel).toBe(MAX_FEATURE_LEVEL);
  expect(listMarks(risen)).toEqual([true]);
});
