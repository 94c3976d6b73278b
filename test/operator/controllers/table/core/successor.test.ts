import { expect, test } from "vitest";
import type { TableReply } from "../../../../../node/meta/api/manager-api.ts";
import { findConflict, findSuccessor } from "../../../../../operator/controllers/table/core/successor.ts";
import type { LiveTable } from "../../../../../operator/controllers/table/core/table-observation.ts";

const DELETED = { deletionTimestamp: "2026-01-02T00:00:00Z" };
const APPROXIMATE = { keyCount: "Approximate" };
const RANGES = { spec: { slots: 2, splitKeys: ["m"] } };

/** Builds a PikaTable. All of them have the same creation time, so their names decide which counts as older. */
function table(name: string, spec: object = {}, metadata: object = {}): LiveTable {
  return {
    metadata: { name, uid: name, ...metadata },
    spec: { clusterRef: { name: "demo" }, tableName: "t", slots: 2, ...spec },
  };
}

const old = table("a", {}, DELETED);

test.each<[string, boolean, LiveTable, object]>([
  ["the same slot count", true, table("b"), {}],
  ["different values in mutable fields", true, table("b", { replicas: 3, leaders: "Together", orderedKeys: true }), {}],
  ["a field of a later release", true, table("b", { later: true }), {}],
  ["the same ranges", true, table("b", { slots: 64, splitKeys: ["m"] }), RANGES],
  [
    "default slots, and the table is a promoted standby",
    true,
    table("b", { slots: 64 }),
    { ...RANGES, standby: { state: "Promoted" } },
  ],
  ["no replicaOf, and the table is a standby", false, table("b"), { standby: { state: "Following" } }],
  ["another slot count", false, table("b", { slots: 64 }), {}],
  ["the same keyCount", true, table("b", APPROXIMATE), { spec: { slots: 2, ...APPROXIMATE } }],
  ["keyCount Exact, like the table", true, table("b", { keyCount: "Exact" }), {}],
  ["keyCount Approximate, and the table is exact", false, table("b", APPROXIMATE), {}],
  ["no keyCount, and the table is approximate", false, table("b"), { spec: { slots: 2, ...APPROXIMATE } }],
  ["other ranges", false, table("b", { splitKeys: ["n"] }), RANGES],
  ["another distribution", false, table("b"), RANGES],
  ["spec.restore", false, table("b", { restore: {} }), {}],
  ["spec.replicaOf", false, table("b", { replicaOf: { url: "s3://bucket" } }), {}],
  ["another clusterRef", false, table("b", { clusterRef: { name: "other" } }), {}],
  ["another table name", false, table("b", { tableName: "u" }), {}],
  ["a deletion timestamp", false, table("b", {}, DELETED), {}],
])(
  "a waiting PikaTable takes over a deleted PikaTable's data only if it is compatible: it has %s (compatible: %s)",
  (_, isSuccessor, waiting, stored) => {
    const known = { name: "t", spec: { slots: 2 }, ...stored } as TableReply;
    expect(findSuccessor(old, [old, waiting], known)).toBe(isSuccessor ? waiting : undefined);
  },
);

test("a PikaTable conflicts with an older PikaTable for the same table, unless the older one is being deleted", () => {
  const all = [old, table("b"), table("c")];
  expect(all.map((each) => findConflict(each, all)?.reason)).toEqual([undefined, "Terminating", "Conflict"]);
});
