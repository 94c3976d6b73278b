import { expect, test } from "vitest";
import { diagnoseTable } from "../../../../console/server/core/problems.ts";
import { viewRanges } from "../../../../console/server/core/range-views.ts";
import { describeUneven } from "../../../../operator/manager/insight/core/uneven-range.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { findingsOfTable } from "../../../support/managers/diagnosed-replies.ts";
import { snapshotOf, tableReply } from "./snapshots.ts";

const TABLE = tableReply(1, {
  spec: tableSpec({ splitKeys: ["m"] }),
  orderedKeys: { isReady: false, percent: 40, readyReplicas: 1, replicas: 4 },
  unevenRanges: [{ kind: "RangeTooLarge", slot: 0, message: describeUneven("RangeTooLarge", "t1", 0) }],
});

test("an oversized range is flagged in the list, and its finding suggests the ranges command for this cluster", () => {
  const figures = { leader: "n", keys: 1, bytes: 1, opsPerSecond: 0 };
  const ranges = [
    { slot: 1, firstKey: "", endKey: "m", ...figures },
    { slot: 0, firstKey: "m", endKey: null, ...figures },
  ];
  expect(viewRanges(TABLE, { table: "t1", ranges, missing: [] }).ranges).toMatchObject([
    { isTooLarge: false, isTooHot: false },
    { isTooLarge: true, isTooHot: false },
  ]);
  const target = { name: "demo", program: "kubectl pika", place: "", flags: ["-n", "shop"] } as const;
  expect(diagnoseTable({ ...TABLE, findings: findingsOfTable(snapshotOf(), TABLE) }, target)).toMatchObject({
    health: { level: "warning", sentence: "Table t1 has a range that is too large." },
    problems: [{ remedy: expect.stringMatching(/slot 0 .*`kubectl pika ranges t1 -n shop`/) }],
  });
});

test("viewRanges distinguishes unknown ranges and index state from a table that has neither", () => {
  expect(viewRanges(TABLE, undefined)).toMatchObject({ ranges: null, index: { state: "building", percent: 40 } });
  expect(viewRanges({ ...TABLE, isSettling: true }, undefined).index?.state).toBe("unknown");
  expect(viewRanges(tableReply(2), undefined)).toEqual({ distribution: "Hash", ranges: [], index: null });
});
