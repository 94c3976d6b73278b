import { expect, test } from "vitest";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { describePlan, judgePlan, refuseMistake, type StepPlan } from "../../../../node/meta/safety/step-plan.ts";
import {
  type ObservedRecreation,
  planRecreation,
  type VictimArchive,
} from "../../../../operator/cli/backup/recreation-plan.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";

const REPLICA_OF = { url: "s3://east", table: "orders", delaySeconds: 0 };
const SLOTS = { total: 4, withLeader: 4, underReplicated: 0, lost: 0 };
const TABLE = { id: tableId(1), name: "orders", keys: 600, spec: tableSpec(), slots: SLOTS };
const RESTORE = { table: "orders", clusterId: undefined, hasOwnUrl: false };
const PROMOTED = { ...TABLE, standby: { state: "Promoted" as const } };
const OWN = { clusterId: "aa", timeMs: 0, neededBytes: 8_000_000 };
const STAGING = { ...OWN, clusterId: "bb" };
const ARCHIVED: VictimArchive = { isArchived: true, wasArchived: true, gap: undefined };
const LEFT: VictimArchive = { isArchived: false, wasArchived: true, gap: "500 entries" };
const NEVER: VictimArchive = { ...LEFT, wasArchived: false };

type Changes = Partial<ObservedRecreation> & Pick<TableSpec, "replicaOf">;

function plan({ replicaOf, ...changes }: Changes, archive = ARCHIVED): StepPlan {
  const usual = { table: TABLE, clusterId: "aa", restore: RESTORE, preview: OWN };
  return planRecreation({ ...usual, wanted: { ...tableSpec(), replicaOf }, ...changes }, archive);
}

function judge(changes: Changes): string | undefined {
  return judgePlan(plan(changes))?.evidence;
}

test("an in-place restore from another cluster's backup is refused unless the manifest gives that cluster's id or archive URL", () => {
  expect(judge({})).toBeUndefined();
  expect(judge({ preview: STAGING })).toBe("table orders belongs to cluster bb, and this is cluster aa");
  expect(judge({ preview: STAGING, restore: { ...RESTORE, clusterId: "bb" } })).toBeUndefined();
  expect(judge({ preview: STAGING, restore: { ...RESTORE, hasOwnUrl: true } })).toBeUndefined();
});

test("the plan marks the key count of an approximate table", () => {
  const table = { ...TABLE, spec: { ...TABLE.spec, keyCount: "Approximate" as const } };
  expect(describePlan(plan({ table }))).toContain("  changes: orders, ~600 keys");
  expect(describePlan(plan({}))).toContain("  changes: orders, 600 keys");
});

test("recreating a promoted table is refused if the manifest still has the replicaOf from before the promotion", () => {
  const stale = { ...PROMOTED, spec: { ...TABLE.spec, replicaOf: REPLICA_OF } };
  expect(judge({ table: PROMOTED, replicaOf: { ...REPLICA_OF, promote: {} } })).toMatch(/was promoted/);
  expect(judge({ table: stale, replicaOf: REPLICA_OF })).toMatch(/was promoted/);
  // The table's stored spec no longer has `replicaOf`, so it may become a standby again, as when switching back.
  expect(judge({ table: PROMOTED, replicaOf: REPLICA_OF })).toBeUndefined();
});

test.each<[string, Changes, VictimArchive, RegExp]>([
  ["was removed from spec.backup.tables", {}, LEFT, /spec.backup.tables/],
  ["was recreated and has not been archived since", {}, NEVER, /spec.backup.tables/],
  ["is to be restored from another table", { restore: { ...RESTORE, table: "carts" } }, LEFT, /500 entries/],
  ["has a stalled archiver", {}, { ...LEFT, isArchived: true }, /pika status/],
])("recreating a table with unarchived writes needs --overwrite if the table %s", (_, changes, archive, text) => {
  expect(() => refuseMistake(plan(changes, archive))).toThrow(text);
  expect(() => refuseMistake(plan(changes, archive), "orders")).not.toThrow();
  expect(judgePlan(plan(changes, { ...archive, gap: undefined }))).toBeUndefined();
});

test.each<[string, Changes, VictimArchive]>([
  ["the table is recreated as a standby", { replicaOf: REPLICA_OF }, LEFT],
  ["the existing table is a standby", { table: { ...TABLE, standby: { state: "Following" } } }, NEVER],
  ["the backup is from another cluster", { preview: STAGING, restore: { ...RESTORE, clusterId: "bb" } }, LEFT],
  ["the table has lost slots", { table: { ...TABLE, slots: { ...SLOTS, lost: 1 } } }, LEFT],
  ["the table has an unfinished restore", { table: { ...TABLE, restore: { state: "restoring" } } }, NEVER],
  ["the table is a clone that was never archived", { restore: { ...RESTORE, table: "carts" } }, NEVER],
])(
  "writes that are missing from the archive cause a warning but do not block recreating the table: %s",
  (_, changes, archive) => {
    expect(judgePlan(plan(changes, archive))).toBeUndefined();
    expect(plan(changes, archive).problems).toEqual([expect.stringContaining("500 entries")]);
  },
);

test("even with --overwrite, a table is not recreated if the quota is too low for the new table", () => {
  const withQuota = (maxBytes: number) => plan({ wanted: { ...tableSpec(), quota: { maxBytes } } }, LEFT);
  expect(() => refuseMistake(withQuota(6_900_000), "orders")).toThrow(/quota.maxBytes.*at least 8Mi/);
  expect(() => refuseMistake(withQuota(8_000_000), "orders")).not.toThrow();
});

test.each([
  [7_000_000, [expect.stringMatching(/stays closed.*at least 8Mi/)]],
  [7_999_999, [expect.stringContaining("quota.maxBytes")]],
  [8_000_000, []],
])(
  "a restore of an estimated 8 MB is not refused for a slightly smaller quota, but gets a warning: quota of %i bytes",
  (maxBytes, problems) => {
    const step = plan({ wanted: { ...tableSpec(), quota: { maxBytes } } });
    expect(judgePlan(step)).toBeUndefined();
    expect(step.problems).toEqual(problems);
  },
);
