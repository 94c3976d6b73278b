import { expect, test } from "vitest";
import { findSourceFault } from "../../../../../node/meta/tables/restore-source.ts";
import { sourceOfRestore } from "../../../../../operator/api/v1alpha1/table/restore-source.ts";

const DONE = sourceOfRestore({ time: "2026-12-27T09:30:00Z" }, "orders");

test("a restore's source does not count as changed if the spec reformats the time, spells out a default or sets the region", () => {
  const restore = { time: "2026-12-27 10:30 +0100", table: "orders", expiries: "Keep", region: "eu" } as const;
  expect(findSourceFault("orders", DONE, sourceOfRestore(restore, "orders"))).toBeUndefined();
});

test("the error for a changed restore source names only the fields that differ", () => {
  expect(findSourceFault("orders", DONE, sourceOfRestore({ backup: "b" }, "orders"))).toContain(
    'restored with time "2026-12-27T09:30:00.000Z", no backup, and spec.restore has no time, backup "b";',
  );
});
