/** Tests the problems and remedies that the console lists, and its one-sentence summary of the cluster's health. */

import { expect, test } from "vitest";
import { diagnoseCluster, diagnoseNode, diagnoseTable } from "../../../../console/server/core/problems.ts";
import type { Finding } from "../../../../node/meta/api/findings-api.ts";
import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import { routeFinding } from "../../../../operator/controllers/core/health/routing.ts";
import { withFindings } from "../../../support/managers/diagnosed-replies.ts";
import { LOCAL, ON_KUBERNETES, REMOTE } from "../served-console.ts";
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

test.each([
  [ON_KUBERNETES, "`kubectl pika lost-writes demo-nodes-1 -n shop` prints them"],
  [REMOTE, "On that node's machine, `pika lost-writes DATA-DIR/lost-writes` prints them"],
])("lost writes are a warning for as long as the managers list the incident: $place", (target, remedy) => {
  const nodes = [nodeReply(0), nodeReply(1, { load: { ...IDLE_LOAD, lostWrites: { entries: 3, atMs: 7 } } })];
  const snapshot = snapshotOf({ nodes }, { incidents: [{ kind: "LostWrites", atMs: 7, text: "" }] });
  const diagnosis = diagnoseCluster(snapshot, target);
  expect(diagnosis).toMatchObject({
    health: { level: "warning", sentence: "demo-nodes-1 has writes that were lost in a failover." },
    problems: [{ remedy: expect.stringContaining(remedy) }],
  });
  expect(diagnoseNode(snapshot, "demo-nodes-1", target)).toEqual(diagnosis);
  expect(diagnoseCluster(snapshotOf({ nodes }), target).problems).toEqual([]);
});

test("after a hand-over, a node is not safe to stop while it still leads slots, and no condition changes", () => {
  const handOver = (leads: number) =>
    withFindings(snapshotOf({ nodes: [nodeReply(0, { isRelieved: true, leads }), nodeReply(1), nodeReply(2)] }));
  expect(diagnoseCluster(handOver(69), LOCAL)).toMatchObject({
    health: { level: "warning", sentence: "demo-nodes-0 is not safe to stop." },
    problems: [{ remedy: expect.stringContaining("It still leads 69 slots."), action: { kind: "undoHandOver" } }],
  });
  expect(handOver(69).status.findings.map((finding) => routeFinding(finding, "PikaCluster"))).toEqual([{}]);
  expect(diagnoseCluster(handOver(0), LOCAL).health.level).toBe("ok");
});
