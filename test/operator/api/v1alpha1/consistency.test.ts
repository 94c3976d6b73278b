import { expect, test } from "vitest";
import type { TableReply } from "../../../../node/meta/manager-api.ts";
import { describeLostMajority, describeModeChange } from "../../../../operator/api/v1alpha1/consistency.ts";
import { findFragility } from "../../../../operator/api/v1alpha1/failover.ts";

test("a lost majority is described with its count and both remedies", () => {
  const slots = { total: 8, withLeader: 5, underReplicated: 8, lost: 0 };
  expect(describeLostMajority(slots)).toBeUndefined();
  expect(describeLostMajority({ ...slots, withoutMajority: 3 })).toMatch(
    /^3 of 8 slots .* nodes back.*--accept-data-loss/,
  );
});

test("a change of mode names both modes", () => {
  const table = { spec: { consistency: "Consistent" } } as TableReply;
  expect(describeModeChange(table)).toBeUndefined();
  expect(describeModeChange({ ...table, presentConsistency: "Asynchronous" })).toContain(
    "from Asynchronous to Consistent",
  );
});

test("minInSyncReplicas is a risk only while the table is asynchronous", () => {
  const table = { replicas: 3, spec: { consistency: "Consistent", minInSyncReplicas: 2 } } as TableReply;
  expect(findFragility(table)).toBeUndefined();
  expect(findFragility({ ...table, presentConsistency: "Asynchronous" })?.reason).toBe("NoSpareFollower");
  expect(findFragility({ ...table, replicas: 1 })?.reason).toBe("SingleReplica");
});
