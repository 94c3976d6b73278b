/** WAITAOF on real replicas, whose logs are synced only on request, or by a flush some seconds later. */

import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { waitForSyncs } from "../../../../node/replication/streams/sync-waits.ts";
import { ScriptedReplicas, TABLE } from "../../../support/replication/scripted-replicas.ts";

/** Starts a cluster in which node 0 leads slot 0. All three replicas have its five entries, and none has synced them. */
async function start() {
  const cluster = await ScriptedReplicas.start();
  cluster.write(0, 5);
  await cluster.heal();
  const wait = (leaderCount: number, count: number, timeoutMs = 0) => {
    const { leader, host, clock } = present(cluster.processes[0], "the leader");
    const targets = [{ table: TABLE, slot: 0, index: cluster.replica(0, 0).last.index }];
    const options = { leaderCount, count, timeoutMs, signal: new AbortController().signal };
    return cluster.finish(waitForSyncs(targets, options, { source: leader, clock, replicas: host }));
  };
  const sync = (node: number) => cluster.finish(cluster.replica(0, node).whenDurable());
  return { cluster, wait, sync };
}

test("WAITAOF counts a replica only after it has synced the entries to disk", async () => {
  const { cluster, wait } = await start();
  const releases = [1, 2].map((node) => cluster.machine(node).holdDisk());
  expect(await wait(0, 1, 50)).toEqual([0, 0]);
  expect(await wait(1, 0)).toEqual([1, 0]);
  releases[0]?.();
  expect(await wait(1, 1)).toEqual([1, 1]);
  expect(await wait(1, 2, 50)).toEqual([1, 1]);
  releases[1]?.();
  expect(await wait(0, 2)).toEqual([1, 2]);
});

test("WAITAOF makes the followers sync at once if it waits for one, and otherwise leaves them alone", async () => {
  const { cluster, wait } = await start();
  const countUnsynced = () => [1, 2].filter((node) => cluster.replica(0, node).durableIndex < 5).length;
  expect(await wait(1, 0)).toEqual([1, 0]);
  await cluster.pass(200);
  expect(countUnsynced()).toBe(2);
  expect(await wait(1, 2, 200)).toEqual([1, 2]);
  expect(countUnsynced()).toBe(0);
});

test("WAITAOF counts followers again after they reconnect, even without new writes", async () => {
  const { cluster, wait, sync } = await start();
  for (const node of [1, 2]) await sync(node);
  expect(await wait(0, 2)).toEqual([0, 2]);
  for (const { link } of cluster.links.values()) link.break(present(cluster.processes[0], "the leader").id);
  await cluster.pass(200);
  await cluster.heal();
  expect(await wait(1, 2, 3000)).toEqual([1, 2]);
});

test("WAITAOF returns zero counts when the slot gets another leader", async () => {
  const { cluster, wait } = await start();
  const waiting = wait(0, 2);
  cluster.elect(0, 1);
  expect(await waiting).toEqual([0, 0]);
});
