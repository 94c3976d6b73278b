/** Tests the problems and remedies that the console lists, and its one-sentence summary of the cluster's health. */

import { expect, test } from "vitest";
import { diagnoseCluster, diagnoseNode, diagnoseTable } from "../../../../console/server/core/problems.ts";
import type { Finding } from "../../../../node/meta/api/findings-api.ts";
import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import { withFindings } from "../../../support/managers/diagnosed-replies.ts";
import { LOCAL, ON_KUBERNETES } from "../served-console.ts";
import { IDLE_LOAD, nodeReply, snapshotOf, tableReply, WHOLE } from "./snapshots.ts";

const QUOTA = { isFull: false, isThrottled: false, opsPerSecond: 0, evictedKeys: 0 };

test.each<[Partial<TableReply>, string, string]>([
  [{ slots: { ...WHOLE, lost: 2, withLeader: 14 } }, "error", "2 slots of table t2 have lost their data."],
  [{ slots: { ...WHOLE, withoutMajority: 1 } }, "error", "1 slot of table t2 has no majority."],
  [{ slots: { ...WHOLE, withLeader: 0 } }, "error", "16 slots of table t2 have no leader."],
  [{ slots: { ...WHOLE, refusingWrites: 3 } }, "error", "3 slots of table t2 refuse writes."],
  [{ slots: { ...WHOLE, underReplicated: 3 } }, "warning", "3 slots of table t2 are under-replicated."],
  [{ quota: { ...QUOTA, isFull: true } }, "error", "Table t2 is full."],
  [{ quota: { ...QUOTA, isThrottled: true } }, "warning", "Table t2 is throttled."],
  [{ restore: { state: "restoring" } }, "warning", "Table t2 is being restored."],
])("a table's fault is reported for that table only: %j", (fault, level, sentence) => {
  const snapshot = withFindings(snapshotOf({ tables: [tableReply(1), tableReply(2, fault)] }));
  const [sound, table] = snapshot.tables as [TableReply, TableReply];
  const diagnosis = diagnoseCluster(snapshot, LOCAL);
  expect(diagnosis).toMatchObject({ health: { level, sentence }, problems: [{ tables: ["t2"] }] });
  expect(diagnoseTable(table, LOCAL).health).toEqual(diagnosis.health);
  expect(diagnoseTable(sound, LOCAL).problems).toEqual([]);
});

test("a down node that affects 1,000 tables yields just two problems, with the node's listed first", () => {
  const slots = { ...WHOLE, underReplicated: 10 };
  const tables = Array.from({ length: 1000 }, (_, index) => tableReply(index + 1, { slots, isReady: false }));
  const nodes = [nodeReply(0), nodeReply(1), nodeReply(2, { isAlive: false, leads: 0 })];
  const { health, problems } = diagnoseCluster(withFindings(snapshotOf({ tables, nodes })), LOCAL);
  expect(health).toEqual({ level: "error", sentence: "demo-nodes-2 is down, and there is 1 more problem." });
  expect(problems[1]).toMatchObject({
    title: "10000 slots of tables t1, t2, t3 and 997 more are under-replicated",
    remedy: expect.stringContaining("Bring demo-nodes-2 back."),
    tables: { length: 20 },
  });
});

test("the problem for an overloaded node names the table that causes most of the load", () => {
  const load = { ...IDLE_LOAD, thread: { busyPercent: 97, mainTable: tableReply(1).id } };
  const { health } = diagnoseCluster(withFindings(snapshotOf({ nodes: [nodeReply(0, { load })] })), LOCAL);
  expect(health.sentence).toBe("demo-nodes-0 is overloaded, mostly with table t1.");
});

test("a manager's finding with an unknown reason is still shown, with its commands rewritten for kubectl pika", () => {
  const finding: Finding = {
    reason: "FromTheFuture",
    severity: "error",
    title: "Something new",
    text: "a new fault: on demo-nodes-1",
    remedy: "run `pika failover demo-nodes-1`",
    nodes: ["demo-nodes-1"],
    tables: [],
    figures: ["7 of them"],
    action: { kind: "unknownAction" },
  };
  const snapshot = snapshotOf({}, { findings: [finding] });
  const target = { ...ON_KUBERNETES, flags: ["--context", "a b"] };
  const diagnosis = diagnoseCluster(snapshot, target);
  expect(diagnosis).toEqual({
    health: { level: "error", sentence: "Something new." },
    problems: [
      {
        severity: "error",
        title: "Something new",
        remedy: "A new fault: on demo-nodes-1. 7 of them. Run `kubectl pika failover demo-nodes-1 --context 'a b'`.",
        nodes: ["demo-nodes-1"],
        tables: [],
      },
    ],
  });
  expect(diagnoseNode(snapshot, "demo-nodes-1", target)).toEqual(diagnosis);
  expect(diagnoseNode(snapshot, "demo-nodes-0", target)).toMatchObject({ health: { level: "ok" }, problems: [] });
});

test("right after a manager is elected, the health is unknown and no problem is listed", () => {
  const snapshot = snapshotOf({ nodes: [nodeReply(0, { isAlive: false })] }, { isSettling: true });
  expect(diagnoseCluster(withFindings(snapshot), LOCAL)).toMatchObject({ health: { level: "unknown" }, problems: [] });
});
