/** Problems, their remedies, and the sentence about health. */

import { expect, test } from "vitest";
import { diagnoseCluster, diagnoseTable } from "../../../../console/server/core/problems.ts";
import type { TableReply } from "../../../../node/meta/manager-api.ts";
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
  [{ restore: { state: "restoring" }, notes: ["is closed to clients"] }, "warning", "Table t2 is not ready."],
])("%j is blamed on its table, and on no other", (fault, level, sentence) => {
  const [sound, table] = [tableReply(1), tableReply(2, fault)];
  const snapshot = snapshotOf({ tables: [sound, table] });
  const diagnosis = diagnoseCluster(snapshot, LOCAL);
  expect(diagnosis).toMatchObject({ health: { level, sentence }, problems: [{ tables: ["t2"] }] });
  expect(diagnoseTable(snapshot, { table, holders: [] }, LOCAL)).toEqual(diagnosis);
  expect(diagnoseTable(snapshot, { table: sound, holders: [] }, LOCAL).problems).toEqual([]);
});

test("a node that 1,000 tables miss makes two problems, the cause first", () => {
  const slots = { ...WHOLE, underReplicated: 10 };
  const tables = Array.from({ length: 1000 }, (_, index) => tableReply(index + 1, { slots, isReady: false }));
  const nodes = [nodeReply(0), nodeReply(1), nodeReply(2, { isAlive: false, leads: 0 })];
  const { health, problems } = diagnoseCluster(snapshotOf({ tables, nodes }), LOCAL);
  expect(health).toEqual({ level: "warning", sentence: "demo-nodes-2 is down, and there is 1 more problem." });
  expect(problems[1]).toMatchObject({
    title: "10000 slots of tables t1, t2, t3 and 997 more are under-replicated",
    remedy: expect.stringContaining("Bring demo-nodes-2 back."),
    tables: { length: 20 },
  });
});

test("without live figures, a node is unreachable once most of its peers have lost it", () => {
  const lost = { unreachablePeers: [nodeReply(2).id] };
  const titlesWith = (second: object) =>
    diagnoseCluster(snapshotOf({ nodes: [nodeReply(0, lost), nodeReply(1, second), nodeReply(2)] }), LOCAL).problems;
  expect(titlesWith({})).toEqual([]);
  expect(titlesWith(lost)).toMatchObject([{ severity: "error", title: "demo-nodes-2 is unreachable" }]);
});

test("a busy node names the table that keeps it busy", () => {
  const load = { ...IDLE_LOAD, thread: { busyPercent: 97, mainTable: tableReply(1).id } };
  const { health } = diagnoseCluster(snapshotOf({ nodes: [nodeReply(0, { load })] }), LOCAL);
  expect(health.sentence).toBe("demo-nodes-0 is busy 97 % of the time, mostly with table t1.");
});

test("each note of the managers is shown once, with commands as the caller types them", () => {
  const failover =
    "demo-nodes-0 is down and still leads slots; failover.mode is Manual: run `pika failover demo-nodes-0`";
  const obstacle = { reason: "NoRoom", text: "table t1: no room anywhere", table: "t1", nodes: [] };
  const moves = { running: 0, pending: 0, bytes: 0, percent: 100, isBalanced: true, obstacles: [obstacle] };
  const writeFaults = [{ reason: "FromTheFuture", text: "a new fault on demo-nodes-1" }];
  const notes = [
    failover,
    obstacle.text,
    "table t1: is odd",
    "a new fault on demo-nodes-1",
    "the store is full",
    "1 of 4 nodes is late: wait",
  ];
  const snapshot = snapshotOf(
    {
      nodes: [nodeReply(0, { isAlive: false }), nodeReply(1)],
      tables: [tableReply(1, { notes: ["no room anywhere", "is odd"] })],
    },
    { failoverObstacles: [failover], moves, writeFaults, storeFault: "the store is full", notes, isReady: false },
  );
  const { problems } = diagnoseCluster(snapshot, { ...ON_KUBERNETES, flags: ["--context", "a b"] });
  const said = problems.map(({ title, remedy }) => `${title} ${remedy}`);
  for (const part of [
    "`kubectl pika failover demo-nodes-0 --context 'a b'`",
    "no room",
    "is odd",
    "new fault",
    "store is full",
    "is late",
  ])
    expect(
      said.filter((text) => text.includes(part)),
      part,
    ).toHaveLength(1);
  expect(problems).toHaveLength(6);
  expect(problems.find(({ title }) => title === "Writes fail")?.nodes).toEqual(["demo-nodes-1"]);
});

test("a manager that was just elected blames nobody", () => {
  const snapshot = snapshotOf({ nodes: [nodeReply(0, { isAlive: false })] }, { isSettling: true });
  expect(diagnoseCluster(snapshot, LOCAL)).toMatchObject({ health: { level: "unknown" }, problems: [] });
});
