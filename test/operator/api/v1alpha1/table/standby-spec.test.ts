import { describe, expect, test } from "vitest";
import type { TableSpec } from "../../../../../node/meta/api/manager-api.ts";
import { pikaTable } from "../../../../../operator/api/v1alpha1/pika-table.ts";
import { withLeaders } from "../../../../../operator/api/v1alpha1/table/leaders.ts";
import { findSelfReference, replicatorFlagsOf } from "../../../../../operator/api/v1alpha1/table/replica-of.ts";
import { declareStandby, isDeclared, standbyPlanOf } from "../../../../../operator/api/v1alpha1/table/standby-spec.ts";

const url = "s3://backups/east";
const WANTED: TableSpec = {
  slots: 64,
  replicas: null,
  consistency: "Asynchronous",
  clientRouting: "Forward",
  passwordHashes: [],
};

function parse(spec: object) {
  const head = { apiVersion: "pika.io/v1alpha1", kind: "PikaTable", metadata: { name: "orders" } };
  return pikaTable.safeParse({ ...head, spec: { clusterRef: { name: "west" }, ...spec } });
}

function planOf(spec: object) {
  const parsed = parse(spec);
  if (!parsed.success) throw parsed.error;
  return standbyPlanOf(parsed.data.spec, "orders");
}

describe("a manifest with replicaOf", () => {
  test.each([
    ["spec.restore", { replicaOf: { url }, restore: { url } }],
    ["spec.consistency", { replicaOf: { url }, consistency: "Consistent" }],
    ["spec.quota.maxBytes", { replicaOf: { url }, quota: { maxBytes: "1Gi" } }],
    ["spec.replicaOf.promote.backup", { replicaOf: { url, promote: { backup: "b", time: "2026-12-27T09:30:00Z" } } }],
    ["spec.replicaOf.promote.time", { replicaOf: { url, promote: { time: "10m ago" } } }],
    ["spec.replicaOf.volumeClaimName", { replicaOf: { url, volumeClaimName: "archive" } }],
    ["spec.replicaOf.url", { replicaOf: {} }],
  ])("is refused with an error for %s", (field, spec) => {
    expect(parse(spec).error?.issues.map(({ path }) => path.join("."))).toEqual([field]);
  });

  test("is converted to the managers' replicaOf, with slots and leaders only if the manifest sets them", () => {
    expect(planOf({ replicaOf: { url } }).replicaOf).toStrictEqual({ url, table: "orders", delaySeconds: 0 });
    const promote = { time: "2026-12-27 10:30 +0100", acceptLoss: true };
    const spec = { slots: 16, leaders: "Spread", replicaOf: { url, table: "old", delaySeconds: 9, promote } };
    expect(planOf(spec).replicaOf).toStrictEqual({
      url,
      table: "old",
      delaySeconds: 9,
      promote: { timeMs: Date.parse("2026-12-27T09:30:00Z"), acceptsLoss: true },
      shape: { slots: 16, leaders: "Spread" },
    });
    expect(planOf({ replicaOf: { url, promote: { acceptLoss: false } } }).replicaOf?.promote).toStrictEqual({});
  });

  test("is refused if its source is the standby itself", () => {
    const own = { tableName: "orders", clusterId: "a".repeat(32), backup: { url: `${url}/` } };
    expect(findSelfReference({ url }, own)).toContain("the standby itself");
    expect(findSelfReference({ url: "s3://copy", clusterID: own.clusterId }, own)).toContain("the standby itself");
    for (const other of [{ table: "old" }, { clusterID: "b".repeat(32) }, { endpoint: "https://s3.example.com" }])
      expect(findSelfReference({ url, ...other }, own)).toBeUndefined();
  });

  test("is converted to replicator flags for the source's table, URL and region", () => {
    const flags = replicatorFlagsOf({ url, region: "eu" }, { tableName: "orders", scratchDirectory: "/s" });
    expect(flags).toEqual({ table: "orders", "source-table": "orders", "scratch-dir": "/s", url, region: "eu" });
  });
});

describe("the spec of a standby that is sent to the managers", () => {
  const ranges = { slots: 2, orderedKeys: true, splitKeys: ["m"] } satisfies Partial<TableSpec>;
  const promoted = { spec: { ...WANTED, ...ranges, leaders: "Together" }, standby: { state: "Promoted" } } as const;

  test("has zero slots and no split keys, because the managers take both from the source", () => {
    const plan = planOf({ distribution: "Range", splitKeys: ["m"], replicaOf: { url } });
    const spec = declareStandby({ ...WANTED, ...ranges }, plan, undefined);
    expect([spec.slots, spec.splitKeys, spec.replicaOf?.shape]).toEqual([0, undefined, { splitKeys: ["m"] }]);
  });

  test("omits `consistency: Consistent` and the size quota until the standby is promoted", () => {
    const quota = { maxBytes: 100, evictionPolicy: "allkeys-lru", maxOpsPerSecond: 5 } as const;
    const wanted: TableSpec = { ...WANTED, consistency: "Consistent", quota };
    const plan = planOf({ consistency: "Consistent", quota: { maxBytes: "100" }, replicaOf: { url, promote: {} } });
    const before = declareStandby(wanted, plan, { spec: WANTED, standby: { state: "Promoting" } });
    expect([before.consistency, before.quota]).toEqual(["Asynchronous", { maxOpsPerSecond: 5 }]);
    expect(declareStandby(wanted, plan, promoted)).toMatchObject({ consistency: "Consistent", quota });
  });

  test("keeps the table's current `slots` and `leaders` after `replicaOf` is removed, unless the manifest sets those fields", () => {
    expect(declareStandby(withLeaders(WANTED, promoted), planOf({}), promoted)).toEqual(promoted.spec);
    const stated = { ...WANTED, slots: 8 };
    expect(declareStandby(stated, planOf({ slots: 8, leaders: "Spread" }), promoted)).toEqual(stated);
    expect(declareStandby(WANTED, planOf({}), { spec: promoted.spec })).toBe(WANTED);
  });

  test.each([
    [{ replicaOf: { url } }, true],
    [{}, true],
    [{ replicaOf: { url }, orderedKeys: false }, undefined],
    [{ orderedKeys: false }, undefined],
  ])(
    "inherits orderedKeys from the source unless the manifest turns it off (manifest %j, orderedKeys: %s)",
    (spec, isOrdered) => {
      const known = { spec: WANTED, standby: { state: "Promoted", isSourceOrdered: true } } as const;
      expect(declareStandby(WANTED, planOf(spec), known).orderedKeys).toBe(isOrdered);
    },
  );

  test("counts as unchanged even after the managers have filled in `slots` and `leaders`", () => {
    const spec = declareStandby(WANTED, planOf({ replicaOf: { url } }), undefined);
    const stored = { ...promoted.spec, replicaOf: spec.replicaOf };
    expect(isDeclared(stored, spec)).toBe(true);
    expect(isDeclared(stored, declareStandby(WANTED, planOf({ replicaOf: { url, promote: {} } }), undefined))).toBe(
      false,
    );
    expect(isDeclared({ ...WANTED, slots: 8 }, WANTED)).toBe(false);
  });
});
