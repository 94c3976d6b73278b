import { expect, test } from "vitest";
import { engineReportSchema, makeEngineReport } from "../../../../../node/meta/reports/engine-report.ts";
import { isWritten } from "../../../../../operator/kube/core/status-change.ts";
import { IDLE_LOAD } from "../../../../console/server/core/snapshots.ts";
import { leads, memberReply } from "../../../../support/operator/cluster-observations.ts";
import { Reconciles } from "../../../../support/operator/reconciles.ts";

/** Builds nodes whose indexes need `percent` of their memory limit. The first node reports no indexes, like a 0.5.0 node. */
function needing(percent: number) {
  const reports = [1024, 1536].map((mib) => ({
    neededBytes: percent,
    limitBytes: 100,
    recommendedBytes: mib * 2 ** 20,
  }));
  const members = [undefined, ...reports].map((indexes, number) => {
    const storage = engineReportSchema.parse(makeEngineReport({ indexes }));
    return memberReply(`demo-nodes-${number}`, { isReady: true, load: { ...IDLE_LOAD, storage } });
  });
  return { manager: leads(3, { members }) };
}

test("growing indexes cause one IndexMemoryLow warning with a suggested memory limit, and the cluster stays ready", () => {
  const cluster = new Reconciles();
  cluster.next(needing(69));
  expect(cluster.states("IndexMemoryLow")).toEqual([undefined]);
  expect(cluster.next(needing(71))).toEqual(["Warning IndexMemoryLow"]);
  expect(cluster.states("Ready", "IndexMemoryLow")).toEqual(["True Ready", "True IndexMemoryLow"]);
  expect(cluster.message("IndexMemoryLow")).toMatch(/of demo-nodes-1 and demo-nodes-2, .* memory limit to 1536Mi/);
  const before = cluster.status;
  for (const percent of [90, 61]) {
    expect(cluster.next(needing(percent))).toEqual([]);
    expect(isWritten(before, cluster.status)).toBe(true);
  }
  cluster.next(needing(59));
  expect(cluster.states("IndexMemoryLow")).toEqual([undefined]);
});
