import { expect, test } from "vitest";
import type { TableSpec } from "../../../../../node/meta/api/manager-api.ts";
import { presentLeadersOf, withLeaders } from "../../../../../operator/api/v1alpha1/table/leaders.ts";
import { isDeclared } from "../../../../../operator/api/v1alpha1/table/standby-spec.ts";

type Fields = Partial<TableSpec>;

const BASE = { slots: 4, replicas: null, consistency: "Asynchronous", clientRouting: "Forward" } as const;
const specWith = (fields: Fields): TableSpec => ({ ...BASE, passwordHashes: [], ...fields });
const restoring = (fields: Fields) =>
  ({ spec: specWith({ restore: true, ...fields }), restore: { state: "restoring" } }) as const;

test.each<[Fields, TableSpec["leaders"]]>([
  [{}, "Together"],
  [{ clientRouting: "Standalone" }, "Together"],
  [{ consistency: "Consistent" }, "Together"],
  [{ leaders: "Spread" }, undefined],
  [{ clientRouting: "Redirect" }, undefined],
  [{ clientRouting: "Redirect", leaders: "Together" }, "Together"],
  [{ splitKeys: ["m"] }, undefined],
  [{ restore: true }, undefined],
  [{ restore: true, leaders: "Spread" }, "Spread"],
])("a new table with %j is sent with leaders %s", (fields, leaders) => {
  expect(withLeaders(specWith(fields), undefined).leaders).toBe(leaders);
});

test.each<[Fields, Fields, TableSpec["leaders"]]>([
  [{}, {}, undefined],
  [{ leaders: "Together" }, {}, "Together"],
  [{ leaders: "Together" }, { clientRouting: "Redirect" }, "Together"],
  [{ leaders: "Together" }, { leaders: "Spread" }, undefined],
  [{}, { leaders: "Together" }, "Together"],
])("a table that is stored with %j and declared with %j is sent with leaders %s", (stored, fields, leaders) => {
  expect(withLeaders(specWith(fields), { spec: specWith(stored) }, "Together").leaders).toBe(leaders);
});

test("a table that the managers have lost keeps the value in its status", () => {
  expect(withLeaders(specWith({}), undefined, "Spread").leaders).toBeUndefined();
  expect(withLeaders(specWith({ clientRouting: "Redirect" }), undefined, "Together").leaders).toBe("Together");
});

test("a restore that names Spread is sent again, but only while it runs", () => {
  const stated = specWith({ restore: true, leaders: "Spread" });
  const [unnamed, named] = [restoring({}), restoring({ leaders: "Spread" })];
  const sent = withLeaders(stated, unnamed);
  expect(isDeclared(unnamed.spec, sent)).toBe(false);
  for (const { spec } of [unnamed, named])
    expect(isDeclared(spec, withLeaders(stated, { spec, restore: { state: "restored" } }))).toBe(true);
});

test("the effective value is unknown only while the table may take its source's", () => {
  expect(presentLeadersOf({ spec: specWith({}) })).toBe("Spread");
  expect(presentLeadersOf(restoring({}))).toBeUndefined();
  expect(presentLeadersOf(restoring({ leaders: "Together" }))).toBe("Together");
  expect(presentLeadersOf({ ...restoring({}), restore: { state: "restored" } })).toBe("Spread");
});
