import { expect, test } from "vitest";
import { sha256 } from "../../../../node/base/auth/mac.ts";
import { OperatingError } from "../../../../node/base/errors.ts";
import { generationRange, incomingGenerationRange, KIND_PAGE } from "../../../../node/engine/format/key-codec.ts";
import type { SlotReplica } from "../../../../node/shard/replica/slot-replica.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

async function fill(node: TestDataPlane, from = 0): Promise<void> {
  for (let i = from; i < from + 40; i++) {
    await node.run(0, "SET", `string${i}`, i, "EX", 1000 + i);
    await node.run(0, "HSET", `hash${i % 3}`, `field${i}`, i);
    await node.run(0, "RPUSH", "list", "x".repeat(100), i);
    await node.run(0, "ZADD", "zset", i, `member${i}`);
    await node.run(0, "SADD", "set", `member${i}`.repeat(5));
    if (i % 9 === 0) await node.run(0, "SPOP", "set");
    if (i % 5 === 0) await node.endTurn();
  }
  await node.run(0, "SET", "long", "y".repeat(50_000));
  await node.run(0, "DEL", "hash1");
  expect(await node.endTurn()).toBeUndefined();
}

async function follow(disk = new TestDisk()): Promise<TestDataPlane> {
  const node = await new TestDataPlane(disk).lead(1);
  node.replica(0).becomeFollower(node.replica(0).term);
  return node;
}

async function copyLog(from: SlotReplica, to: SlotReplica, node: TestDataPlane): Promise<void> {
  for (let entries = from.entriesFrom(to.last.index + 1, 20_000); entries && entries.length > 0;) {
    expect(to.appendFromLeader(entries)).toMatchObject({ kind: "appended" });
    await node.endTurn();
    entries = from.entriesFrom(to.last.index + 1, 20_000);
  }
  await to.shard.replayRest();
}

/** Returns a leader with much data, and a second node with one key of its own, which will receive the leader's snapshot. */
async function makePair(): Promise<{ readonly leader: TestDataPlane; readonly follower: TestDataPlane }> {
  const leader = await new TestDataPlane(new TestDisk()).lead(1);
  await fill(leader);
  const follower = await new TestDataPlane(new TestDisk()).lead(1);
  await follower.run(0, "SET", "own", 1);
  await follower.endTurn();
  return { leader, follower };
}

async function install(from: SlotReplica, to: SlotReplica, options: { stopAfter?: number } = {}) {
  const source = await from.openSnapshot();
  const sink = await to.installSnapshot(source);
  let chunks = 0;
  for (let chunk = await source.next(5000); chunk.length > 0; chunk = await source.next(5000)) {
    await sink.write(chunk);
    if (++chunks === options.stopAfter) break;
  }
  await source.close();
  return { sink, position: source.position };
}

/** Returns the number of keys with an expiry, as a snapshot of the replica reports it. */
async function expiringCount(node: TestDataPlane): Promise<number> {
  const source = await node.replica(0).openSnapshot();
  await source.close();
  return source.expiringCount;
}

test("replicas with the same log have the same digest, even after a restart", async () => {
  const leader = await new TestDataPlane(new TestDisk()).lead(1);
  await fill(leader);
  let follower = await follow();
  await copyLog(leader.replica(0), follower.replica(0), follower);
  const digest = await leader.replica(0).digest();
  expect(digest).not.toBe(sha256(""));
  expect(await follower.replica(0).digest()).toBe(digest);
  follower = await follow(await follower.die(3));
  expect(await follower.replica(0).digest()).toBe(digest);
  await leader.run(0, "HSET", "hash0", "field0", "other");
  await leader.endTurn();
  expect(await leader.replica(0).digest()).not.toBe(digest);
});

test("a follower that installs a snapshot continues the log from the snapshot's position", async () => {
  const leader = await new TestDataPlane(new TestDisk()).lead(1);
  await fill(leader);
  let follower = await follow();
  await follower.plane.replicas.find(1 as never, 0)?.shard.replayRest();
  const source = await leader.replica(0).openSnapshot();
  expect(source.position).toEqual(leader.replica(0).last);
  await source.close();
  const { sink, position } = await install(leader.replica(0), follower.replica(0));
  await fill(leader, 40);
  await sink.commit();
  expect(follower.replica(0).last).toEqual(position);
  expect(follower.replica(0).applied).toEqual(position);
  expect(follower.replica(0).durableIndex).toBe(position.index);
  expect(await expiringCount(follower)).toBe(40);
  await copyLog(leader.replica(0), follower.replica(0), follower);
  const digest = await leader.replica(0).digest();
  expect(await follower.replica(0).digest()).toBe(digest);
  follower = await follow(await follower.die(1));
  expect(follower.replica(0).last).toEqual(leader.replica(0).last);
  expect(await follower.replica(0).digest()).toBe(digest);
  expect(await expiringCount(follower)).toBe(80);
  await follower.replica(0).becomeLeader(9);
  expect(await follower.run(0, "LLEN", "list")).toBe(await leader.run(0, "LLEN", "list"));
});

test("a snapshot that is aborted, or interrupted by a crash, leaves the replica unchanged", async () => {
  const { leader, follower: first } = await makePair();
  let follower = first;
  const digest = await follower.replica(0).digest();
  follower.replica(0).becomeFollower(1);
  const { sink } = await install(leader.replica(0), follower.replica(0), { stopAfter: 3 });
  await sink.abort();
  await sink.abort();
  expect(await follower.replica(0).digest()).toBe(digest);
  await install(leader.replica(0), follower.replica(0), { stopAfter: 3 });
  follower = await follow(await follower.die(2));
  expect(await follower.replica(0).digest()).toBe(digest);
  const again = await install(leader.replica(0), follower.replica(0));
  await again.sink.commit();
  expect(await follower.replica(0).digest()).toBe(await leader.replica(0).digest());
});

test("a snapshot's commit succeeds even if a pending log write of another slot fails", async () => {
  const { leader, follower } = await makePair();
  follower.replica(0).becomeFollower(1);
  const { sink, position } = await install(leader.replica(0), follower.replica(0));
  await follower.plane.replicas.create([{ table: TABLE, slot: 1, replica: 9 as never }]);
  await follower.replica(1).becomeLeader(1);
  await follower.run(1, "SET", "other", 1);
  let writeCount = 0;
  const failFirst = { get: () => (writeCount++ === 0 ? "ENOSPC" : undefined) };
  Object.defineProperty(follower.disk.files, "failWriteWith", failFirst);
  await sink.commit();
  expect(writeCount).toBeGreaterThan(1);
  expect([follower.replica(0).last, follower.replica(0).applied]).toEqual([position, position]);
  expect(follower.fatals).toEqual([]);
});

test("a crash between a snapshot's log record and its database write leaves the state from before the snapshot", async () => {
  const { leader, follower: first } = await makePair();
  let follower = first;
  const { last } = follower.replica(0);
  follower.replica(0).becomeFollower(1);
  const { sink } = await install(leader.replica(0), follower.replica(0));
  follower.disk.store.faults.beforeWrite = () => Promise.reject(new Error("power"));
  await expect(sink.commit()).rejects.toThrow("power");
  // The failure is fatal, because a node must not continue with a log that is ahead of its data.
  expect(follower.fatals[0]).toMatchObject({ message: "power" });
  follower.disk.store.faults.beforeWrite = () => Promise.resolve();
  follower = await follow(await follower.die(2));
  expect(follower.replica(0).last).toEqual(last);
  await follower.replica(0).becomeLeader(5);
  expect(await follower.run(0, "GET", "own")).toBe("$1\r\n1\r\n");
});

test("a crash during the commit of a snapshot that is older than the replica leaves the replica unchanged", async () => {
  const { leader: first, follower: leader } = await makePair();
  let follower = first;
  await follower.plane.engine.flusher.flushAll();
  const { last } = follower.replica(0);
  const digest = await follower.replica(0).digest();
  follower.replica(0).becomeFollower(1);
  const { sink, position } = await install(leader.replica(0), follower.replica(0));
  expect(position.index).toBeLessThan(last.index);
  follower.disk.store.faults.beforeWrite = () => Promise.reject(new Error("power"));
  await expect(sink.commit()).rejects.toThrow("power");
  follower.disk.store.faults.beforeWrite = () => Promise.resolve();
  follower = await follow(await follower.die(2));
  expect(follower.replica(0).last).toEqual(last);
  expect(await follower.replica(0).digest()).toBe(digest);
  await (await install(leader.replica(0), follower.replica(0))).sink.commit();
  follower = await follow(await follower.die(2));
  expect(follower.replica(0).last).toEqual(position);
  expect(await follower.replica(0).digest()).toBe(await leader.replica(0).digest());
});

test("a snapshot commit whose log write fails changes nothing, and can be retried", async () => {
  const { leader, follower } = await makePair();
  const { last } = follower.replica(0);
  const digest = await follower.replica(0).digest();
  follower.replica(0).becomeFollower(1);
  const { sink } = await install(leader.replica(0), follower.replica(0));
  follower.disk.files.failWriteWith = "ENOSPC";
  await expect(sink.commit()).rejects.toMatchObject({ code: "SnapshotRefused" });
  follower.disk.files.failWriteWith = undefined;
  expect([follower.replica(0).last, follower.replica(0).applied, follower.fatals]).toEqual([last, last, []]);
  expect(await follower.replica(0).digest()).toBe(digest);
  expect(await incomingCount(follower)).toBe(0);
  await (await install(leader.replica(0), follower.replica(0))).sink.commit();
  expect(await follower.replica(0).digest()).toBe(await leader.replica(0).digest());
});

test("a snapshot commit on a full database changes nothing, and the next snapshot cleans up its data", async () => {
  const { leader, follower } = await makePair();
  const { last } = follower.replica(0);
  follower.replica(0).becomeFollower(1);
  const { sink } = await install(leader.replica(0), follower.replica(0));
  const { faults } = follower.disk.store;
  faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  await expect(follower.replica(0).openSnapshot()).rejects.toMatchObject({ code: "StoreFull" });
  await expect(sink.commit()).rejects.toMatchObject({ code: "StoreFull" });
  expect([follower.replica(0).last, follower.replica(0).applied, follower.fatals]).toEqual([last, last, []]);
  faults.beforeWrite = async () => {};
  await follower.plane.engine.flusher.flushAll();
  await (await install(leader.replica(0), follower.replica(0))).sink.commit();
  expect(await follower.replica(0).digest()).toBe(await leader.replica(0).digest());
  expect(await incomingCount(follower)).toBe(0);
});

test("the pages of deleted keys in a snapshot are garbage-collected on the follower too", async () => {
  const leader = await new TestDataPlane(new TestDisk()).lead(1);
  await fill(leader);
  await leader.plane.engine.flusher.flushAll();
  await leader.run(0, "DEL", "long", "list", "zset");
  await leader.run(0, "SET", "short", 1);
  await leader.endTurn();
  const follower = await follow();
  await (await install(leader.replica(0), follower.replica(0))).sink.commit();
  for (const node of [leader, follower]) {
    const { garbage } = node.plane.engine;
    while (!(await garbage.runRound()));
    expect(garbage.deletedCount).toBeGreaterThan(10);
  }
  expect(await pageCount(follower)).toBe(await pageCount(leader));
  await follower.replica(0).becomeLeader(5);
  await follower.run(0, "SET", "long", "z".repeat(50_000));
  expect(await follower.run(0, "STRLEN", "long")).toBe(":50000\r\n");
});

async function pageCount(node: TestDataPlane): Promise<number> {
  const generation = node.plane.engine.slot(TABLE, 0)?.generation ?? 0;
  const iterator = node.disk.store.iterate(generationRange(generation));
  const entries = await iterator.next(100_000);
  await iterator.close();
  return entries.filter(({ key }) => key[8] === KIND_PAGE).length;
}

test("a replica needs a snapshot instead of a truncation if a failed batch may have stored the diverged entries", async () => {
  const leader = await new TestDataPlane(new TestDisk()).lead(1);
  await fill(leader);
  let follower = await new TestDataPlane(new TestDisk()).lead(1);
  const { store } = follower.disk;
  await follower.run(0, "SET", "common", 1);
  await follower.endTurn();
  await follower.plane.engine.flusher.flushAll();
  const common = follower.replica(0).last;
  store.faults.keepsRefused = true;
  store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  await follower.run(0, "SET", "lost", 1);
  await follower.endTurn();
  await expect(follower.replica(0).openSnapshot()).rejects.toMatchObject({ code: "StoreFull" });
  follower.replica(0).becomeFollower(1);
  expect(await follower.replica(0).cutBehind(common)).toEqual({ kind: "needsSnapshot" });
  await expect(install(leader.replica(0), follower.replica(0))).rejects.toMatchObject({ code: "StoreFull" });
  store.faults.beforeWrite = async () => {};
  for (let ms = 0; ms < 5000; ms += 250) await follower.clock.advanceAsync(250);
  await (await install(leader.replica(0), follower.replica(0))).sink.commit();
  follower = await follow(await follower.die(1));
  expect(await follower.replica(0).digest()).toBe(await leader.replica(0).digest());
  expect(follower.fatals).toEqual([]);
});

async function incomingCount(node: TestDataPlane): Promise<number> {
  const iterator = node.disk.store.iterate(incomingGenerationRange());
  const found = await iterator.next(100);
  await iterator.close();
  return found.length;
}

test("an empty slot has an empty snapshot, and its digest is the hash of the empty string", async () => {
  const leader = await new TestDataPlane(new TestDisk()).lead(1);
  const source = await leader.replica(0).openSnapshot();
  expect(source.position.index).toBe(0);
  expect(await source.next(1000)).toEqual([]);
  await source.close();
  expect(await leader.replica(0).digest()).toBe(sha256(""));
});
