/** Tests how replicas recover from crashes, lost logs, leader changes and manager outages, one scenario at a time. */

import { expect, it } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { commandNamed } from "../../../node/commands/registry.ts";
import { hashLayout } from "../../../node/meta/slot.ts";
import type { Replica } from "../../../node/meta/topology/topology.ts";
import { ReplyWriter } from "../../../node/resp/reply.ts";
import { testMemory } from "../../support/limits/test-memory.ts";
import { NODE_COUNT, ScriptedReplicas, SLOT_COUNT, TABLE } from "../../support/replication/scripted-replicas.ts";

it("a recovering leader also fetches from a replica that returns while it is fetching from another", async () => {
  const cluster = await withUnsyncedLeader(16);
  await cluster.finish(cluster.machine(2).dropLog());
  await cluster.crashNode(2, "kill");
  cluster.write(0, 50);
  await cluster.pass(200);
  await cluster.crashNode(1, "kill");
  await cluster.crashNode(0, "powerCut");
  for (const node of [0, 2]) await cluster.startNode(node);
  cluster.connect();
  // Node 1 has the longest log, but node 0 gives up waiting for it and starts a copy from node 2.
  // The held disk keeps that copy unfinished until node 1 has returned.
  const release = cluster.machine(0).holdDisk();
  await cluster.passUntil(() => cluster.processes[0]?.follower.isCopying(TABLE, 0) === true);
  await cluster.startNode(1);
  cluster.connect();
  await cluster.pass(200);
  release();
  await cluster.heal();
  expect(cluster.replica(0, 0).last.index).toBe(ENTRY_COUNT + 50);
  await cluster.expectAgreement();
});

it("a candidate does not become leader after its process has crashed", async () => {
  const cluster = await withUnsyncedLeader(15);
  await cluster.crashNode(0, "powerCut");
  await cluster.startNode(0);
  const replica = cluster.replica(0, 0);
  await cluster.crashNode(0, "powerCut");
  // Wait as long as the crashed candidate would have waited for the other replicas' answers.
  await cluster.pass(4000);
  expect(replica.role).toBe("recovering");
});

it("a returning follower gets a snapshot of only the slot whose entries the leader has deleted", async () => {
  const cluster = await ScriptedReplicas.start({ seed: 7 });
  for (let slot = 0; slot < SLOT_COUNT; slot++) cluster.write(slot, 30);
  await cluster.heal();
  for (const { plane } of cluster.running) plane.log.syncer.syncNow();
  await cluster.pass(100);
  await cluster.crashNode(2, "kill");
  cluster.write(0, 50);
  await cluster.pass(100);
  await cluster.finish(cluster.machine(0).dropLog());
  cluster.write(0, 5);
  await cluster.heal();
  expect(cluster.machine(2).watch.copiedSlots).toEqual([0]);
  await cluster.expectAgreement();
});

/** The old leader of slot 0 keeps writing while it is cut off, and a new leader is chosen meanwhile. */
it.each([
  { isLogDropped: false, newCount: 100 },
  { isLogDropped: true, newCount: 100 },
  { isLogDropped: true, newCount: 0 },
])(
  "a former leader saves its diverged entries as lost writes and rejoins without a snapshot: %o",
  async ({ isLogDropped, newCount }) => {
    const cluster = await (isLogDropped ? withUnsyncedLeader(8) : ScriptedReplicas.start({ seed: 8 }));
    // Wait longer than a starting node waits for unlinked peers. Old log segments are deleted in this time.
    await cluster.pass(5000);
    expect(cluster.replica(0, 0).firstIndex).toBe(isLogDropped ? ENTRY_COUNT + 1 : 1);
    cluster.breakLinks();
    cluster.write(0, 200);
    await cluster.pass(20);
    cluster.elect(0, 1);
    await cluster.pass(20);
    cluster.write(0, newCount);
    await cluster.heal();
    expect(cluster.machine(0).plane.lostEntryCount).toBe(200);
    expect(cluster.machine(0).watch.copiedSlots).toEqual([]);
    // Restart, so that recovery reads a log with both the truncated entries and their replacements.
    await cluster.crashNode(0, "kill");
    await cluster.heal();
    await cluster.expectAgreement();
  },
);

/** The log's length: the no-op entry with which each led slot begins, plus 100 writes. */
const ENTRY_COUNT = 101;

/** Starts a cluster in which every replica of slot 0 has `ENTRY_COUNT` entries. The leader has synced none of them. */
async function withUnsyncedLeader(seed: number): Promise<ScriptedReplicas> {
  const cluster = await ScriptedReplicas.start({ seed });
  cluster.write(0, 100);
  await cluster.pass(200);
  for (let node = 0; node < NODE_COUNT; node++) expect(cluster.replica(0, node).last.index).toBe(ENTRY_COUNT);
  return cluster;
}

it("a leader that lost its unsynced entries fetches them from a follower before it leads again", async () => {
  const cluster = await withUnsyncedLeader(9);
  await cluster.crashNode(0, "powerCut");
  await cluster.startNode(0);
  expect(cluster.replica(0, 0).last.index).toBe(0);
  await cluster.heal();
  expect(cluster.replica(0, 0).last.index).toBe(ENTRY_COUNT);
  for (let node = 0; node < NODE_COUNT; node++) expect(cluster.machine(node).plane.lostEntryCount).toBe(0);
  await cluster.expectAgreement();
});

it("a recovering leader fetches a snapshot if the follower's log no longer has the missing entries", async () => {
  const cluster = await withUnsyncedLeader(10);
  await cluster.finish(cluster.machine(1).dropLog());
  await cluster.crashNode(2, "powerCut");
  await cluster.crashNode(0, "powerCut");
  await cluster.startNode(0);
  await cluster.heal();
  expect(cluster.replica(0, 0).last.index).toBe(ENTRY_COUNT);
  expect(cluster.machine(0).watch.copiedSlots).toContain(0);
  await cluster.expectAgreement();
});

it("a recovering leader keeps a multi-slot transaction whole, however long the snapshot of one slot takes", async () => {
  const cluster = await ScriptedReplicas.start({ seed: 10 });
  cluster.elect(1, 0);
  await cluster.heal();
  await cluster.finish(cluster.machine(0).plane.save());
  cluster.write(0, 100);
  await cluster.pass(5);
  const step = { command: commandNamed("mset"), argv: Argv.of("mset", "a", 1, "b", 2) };
  const reach = { ...hashLayout(2), hasOrderedKeys: false, isTogether: true };
  cluster.replica(0, 0).shard.executeAll({ steps: [step], table: reach }, new ReplyWriter(testMemory));
  cluster.machine(0).plane.executors.endTurn();
  await cluster.pass(200);
  const ends = [0, 1].map((slot) => cluster.replica(slot, 1).last);
  await cluster.crashNode(2, "powerCut");
  await cluster.crashNode(0, "powerCut");
  await cluster.finish(cluster.machine(1).dropLog());
  await cluster.startNode(0);
  cluster.connect();
  await cluster.passUntil(() => cluster.processes[0]?.follower.isCopying(TABLE, 0) === true);
  const releaseDisk = cluster.machine(0).holdDisk();
  await cluster.pass(3500);
  releaseDisk();
  await cluster.heal();
  expect(cluster.machine(0).watch.copiedSlots).toEqual([0]);
  expect(ends.map(({ index }, slot) => cluster.replica(slot, 0).positionAt(index))).toEqual(ends);
});

/** The expected number of lost entries, all from slot 0. Slot 2 loses only its initial no-op, which does not count. */
const TAIL_COUNT = ENTRY_COUNT;

/** Returns a cluster after all its nodes have crashed. Only node 1, which is still down, has the entries of slot 0. */
async function withTailOnAbsentFollower(seed: number): Promise<ScriptedReplicas> {
  const cluster = await withUnsyncedLeader(seed);
  for (const node of [0, 1, 2]) await cluster.crashNode(node, node === 1 ? "kill" : "powerCut");
  await cluster.startNode(0);
  await cluster.startNode(2);
  cluster.connect();
  return cluster;
}

it("a leader stops waiting for an absent follower after a timeout, and that follower's extra entries become lost writes", async () => {
  const cluster = await withTailOnAbsentFollower(11);
  await cluster.pass(2500);
  expect(cluster.leaderReplica(0)).toBeUndefined();
  await cluster.pass(1000);
  expect(cluster.leaderReplica(0)?.last.index).toBe(1);
  cluster.write(0, 1);
  await cluster.heal();
  expect(cluster.machine(1).plane.lostEntryCount).toBe(TAIL_COUNT);
  await cluster.expectAgreement();
});

it("a returning follower saves its extra entries as lost writes even if it needs a snapshot", async () => {
  const cluster = await withTailOnAbsentFollower(13);
  await cluster.pass(3500);
  cluster.write(0, 200);
  await cluster.pass(100);
  await cluster.finish(cluster.machine(0).dropLog());
  await cluster.heal();
  expect(cluster.machine(1).plane.lostEntryCount).toBe(TAIL_COUNT);
  expect(cluster.machine(1).watch.copiedSlots).toEqual([0]);
  await cluster.expectAgreement();
});

it("a leader that lost its disk recovers the slot's data from its followers", async () => {
  const cluster = await ScriptedReplicas.start({ seed: 14 });
  cluster.write(0, 100);
  await cluster.pass(200);
  await cluster.crashNode(0, "powerCut");
  cluster.loseDisk(0);
  await cluster.startNode(0);
  await cluster.heal();
  for (let node = 0; node < NODE_COUNT; node++) expect(cluster.replica(0, node).last.index).toBe(ENTRY_COUNT);
  await cluster.expectAgreement();
});

it("a set member that has lost its replica fetches another member's log before it leads", async () => {
  const cluster = await ScriptedReplicas.start({ isPair: true, isPrompt: true, slotCount: 1 });
  cluster.change(0, { replicas: cluster.assignments[0]?.replicas.map((one) => ({ ...one, isSetMember: true })) ?? [] });
  cluster.write(0, 20);
  await cluster.pass(200);
  const { index } = cluster.replica(0, 1).last;
  await cluster.crashNode(0, "kill");
  cluster.loseDisk(0);
  await cluster.heal();
  expect([index > 20, cluster.replica(0, 0).last.index]).toEqual([true, index + 1]);
});

it.each(["log", "snapshot"])(
  "a leader that accepts data loss takes later terms from a reachable replica outside the set, by its %s",
  async (way) => {
    const cluster = await ScriptedReplicas.start({ isPrompt: true, slotCount: 1 });
    cluster.write(0, 20);
    await cluster.pass(2500);
    await cluster.crashNode(0, "kill");
    cluster.elect(0, 2);
    await cluster.passUntil(() => cluster.leaderReplica(0)?.shard.isServing === true);
    cluster.write(0, 30);
    await cluster.pass(200);
    if (way === "snapshot") await cluster.finish(cluster.machine(1).dropLog());
    const { index } = cluster.replica(0, 1).last;
    await cluster.crashNode(2, "kill");
    const replicas = cluster.assignments[0]?.replicas.map((one, i) => (i === 0 ? { ...one, isSetMember: true } : one));
    cluster.change(0, { term: 1000, leader: 0, replicas: replicas as Replica[], acceptsLoss: true });
    await cluster.startNode(0);
    cluster.connect();
    await cluster.passUntil(() => cluster.leaderReplica(0)?.shard.isServing === true);
    expect([index > 50, cluster.replica(0, 0).last.index]).toEqual([true, index + 1]);
    await cluster.heal();
    expect(cluster.machine(1).plane.lostEntryCount).toBe(0);
    await cluster.expectAgreement();
  },
);

it("new slots get leaders immediately, without waiting for peer links", async () => {
  const cluster = new ScriptedReplicas({ seed: 12 });
  for (let node = 0; node < NODE_COUNT; node++) await cluster.startNode(node);
  // The nodes have no links, and 100 ms are enough for only one or two log syncs.
  await cluster.pass(100);
  for (let slot = 0; slot < SLOT_COUNT; slot++) expect(cluster.leaderReplica(slot)).toBeDefined();
});

it("without managers, a restarted leader leads in a new term only once all other replicas have voted for it", async () => {
  const cluster = await withUnsyncedLeader(13);
  cluster.areManagersUp = false;
  await cluster.crashNode(0, "powerCut");
  await cluster.crashNode(2, "kill");
  await cluster.startNode(0);
  cluster.connect();
  await cluster.pass(10_000);
  expect(cluster.leaderReplica(0)).toBeUndefined();
  await cluster.startNode(2);
  await cluster.heal();
  const led = cluster.replica(0, 0);
  expect(led.last.index).toBe(ENTRY_COUNT);
  const raisedTerm = led.term;
  expect(raisedTerm).toBeGreaterThan(cluster.assignments[0]?.term ?? 0);
  cluster.write(0, 1);
  await cluster.pass(200);
  await cluster.expectAgreement();
  cluster.returnManagers();
  await cluster.pass(10);
  expect(cluster.leaderReplica(0)).toBe(led);
  expect(led.term).toBeGreaterThan(raisedTerm);
  cluster.write(0, 1);
  await cluster.heal();
  await cluster.expectAgreement();
});

it("a node asks for a newer term if the managers assign one that was already used while they were down", async () => {
  const cluster = await withUnsyncedLeader(13);
  const given = cluster.assignments[0]?.term ?? 0;
  cluster.areManagersUp = false;
  await cluster.crashNode(0, "powerCut");
  await cluster.startNode(0);
  await cluster.heal();
  const used = cluster.replica(0, 0).term;
  expect(used).toBeGreaterThan(given);
  cluster.write(0, 1);
  await cluster.heal();
  await cluster.crashNode(0, "kill");
  // The leader loses its disk, and with it the term. The managers never learned of that term, and assign it again.
  cluster.areManagersUp = true;
  cluster.loseDisk(0);
  cluster.assignments = cluster.assignments.map((slot) => ({ ...slot, term: used }));
  cluster.publish();
  await cluster.startNode(0);
  cluster.connect();
  await cluster.pass(10_000);
  expect(cluster.leaderReplica(0)).toBeUndefined();
  const reported = [cluster.replica(0, 0).replica, used, cluster.replica(0, 1).term];
  expect(cluster.processes[0]?.candidacies.listUsedTerms()).toContainEqual(reported);
});

it("without managers, the cluster recovers from repeated power cuts of all nodes", async () => {
  const cluster = await withUnsyncedLeader(14);
  cluster.areManagersUp = false;
  for (let round = 0; round < 4; round++) {
    for (let node = 0; node < NODE_COUNT; node++) await cluster.crashNode(node, "powerCut");
    await cluster.heal();
    for (let slot = 0; slot < SLOT_COUNT; slot++) cluster.write(slot, 10);
    await cluster.pass(round * 7);
  }
  await cluster.heal();
  await cluster.expectAgreement();
});

it.each([false, true])(
  "a former leader retains its unreplicated entries until they are saved as lost writes (restarted: %s)",
  async (isRestarted) => {
    const cluster = await ScriptedReplicas.start({ seed: 15 });
    cluster.breakLinks();
    for (let count = 0; count < 10; count++) {
      cluster.write(0, 10);
      await cluster.pass(50);
    }
    for (let slot = 0; slot < SLOT_COUNT; slot++) cluster.elect(slot, 1);
    if (isRestarted) await cluster.crashNode(0, "kill").then(() => cluster.startNode(0));
    const { plane } = cluster.machine(0);
    for (const replica of plane.replicas.all()) await cluster.finish(replica.applyAll());
    await cluster.finish(plane.save());
    await cluster.pass(4000);
    cluster.write(0, 1);
    await cluster.heal();
    expect(plane.lostEntryCount).toBe(100);
    expect(cluster.replica(0, 0).shard.followersNeedFrom).toBe(Number.POSITIVE_INFINITY);
  },
);
