/** Tests replication streams that need entries which the leader has only on disk. */

import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { present } from "../../../../node/base/assert.ts";
import { delay } from "../../../../node/base/clock.ts";
import { STALL_MS } from "../../../../node/binlog/convoys.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import { hashLayout } from "../../../../node/meta/slot.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { countReads, OLD_LOG, writeOldLog } from "../../../support/replication/old-log.ts";
import { ScriptedReplicas } from "../../../support/replication/scripted-replicas.ts";

const { slotCount, segmentBytes } = OLD_LOG;
const SLOTS = Array.from({ length: slotCount }, (_, slot) => slot);

/**
 * Starts two nodes and cuts their link. Node 0 leads all slots, and node 1 has a few entries of each.
 * Each read of the log from disk takes 2 ms.
 */
async function startApart(): Promise<ScriptedReplicas> {
  const cluster = await ScriptedReplicas.start({ isPair: true, isPrompt: true, slotCount, segmentBytes });
  for (const slot of SLOTS) cluster.write(slot, 3);
  await cluster.heal();
  cluster.breakLinks();
  for (const node of [0, 1]) cluster.machine(node).disk.files.beforeBackgroundRead = () => delay(cluster.clock, 2);
  return cluster;
}

/**
 * Reconnects the nodes, and returns the virtual time until both logs agree.
 * It avoids `cluster.pass`, whose checks would read the leader's log.
 */
async function reconnect(cluster: ScriptedReplicas): Promise<number> {
  const startMs = cluster.clock.monotonicMs();
  const agrees = (slot: number) => cluster.replica(slot, 0).last.crc === cluster.replica(slot, 1).last.crc;
  cluster.connect();
  while (!SLOTS.every(agrees) && cluster.clock.monotonicMs() < startMs + 10_000) await cluster.clock.advanceAsync(2);
  return cluster.clock.monotonicMs() - startMs;
}

test("a follower catches up over transactions that span slots, while its leader reads the log once and never blocks", async () => {
  const cluster = await startApart();
  const leader = cluster.machine(0);
  const argv = Argv.of("mset", "a", 1, "b", 2, "c", 3, "d", 4);
  const layout = { ...hashLayout(slotCount), hasOrderedKeys: false, isTogether: true };
  const afterTurn = () => {
    leader
      .replica(0)
      .shard.executeAll(
        { steps: [{ command: commandNamed("mset"), argv }], table: layout },
        new ReplyWriter(testMemory),
      );
    leader.plane.executors.endTurn();
  };
  writeOldLog(leader, { afterTurn });
  const readsSince = countReads(leader);
  expect(await reconnect(cluster)).toBeLessThan(STALL_MS);
  expect(readsSince().blockingCount).toBe(0);
  expect(readsSince().passes).toBeLessThan(1.5);
  expect(cluster.processes[1]?.follower.statuses().filter(({ isTorn }) => isTorn)).toEqual([]);
});

test("a candidate fetches old log without blocking reads at the replica that has it", async () => {
  const cluster = await startApart();
  writeOldLog(cluster.machine(0), { sizeBytes: 8_000_000 });
  const readsSince = countReads(cluster.machine(0));
  cluster.connect();
  for (const slot of SLOTS) cluster.elect(slot, 1);
  await reconnect(cluster);
  expect(cluster.replica(0, 1).last.index).toBeGreaterThan(100);
  expect(readsSince().blockingCount).toBe(0);
});

test("a probe of old log blocks neither the leader nor the follower", async () => {
  const cluster = await startApart();
  cluster.write(0, 100);
  await cluster.pass(10);
  await cluster.crashNode(0, "kill");
  cluster.elect(0, 1);
  await cluster.passUntil(() => cluster.replica(0, 1).isServing);
  cluster.write(0, 200);
  await cluster.pass(10);
  // Restart the node, so that none of its log is in memory.
  await cluster.crashNode(1, "kill");
  for (const node of [0, 1]) await cluster.startNode(node);
  const counts = cluster.running.map(countReads);
  await reconnect(cluster);
  expect(cluster.replica(0, 0).last).toEqual(cluster.replica(0, 1).last);
  expect(counts.map((readsSince) => readsSince().blockingCount)).toEqual([0, 0, 0]);
});

test("a follower whose last entry is damaged in the leader's log still catches up", async () => {
  const cluster = await startApart();
  const leader = cluster.machine(0);
  const segment = present(leader.plane.log.index.segments[0], "a segment");
  const { sizeBytes } = segment;
  writeOldLog(leader, { sizeBytes: 5_000_000 });
  leader.disk.files.files.get(segment.path)?.bytes.fill(0xff, sizeBytes - 300, sizeBytes);
  await reconnect(cluster);
  expect(SLOTS.map((slot) => cluster.replica(slot, 1).last)).toEqual(SLOTS.map((slot) => leader.replica(slot).last));
});
