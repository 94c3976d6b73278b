import * as fc from "fast-check";
import { expect, test } from "vitest";
import { OperatingError } from "../../node/base/errors.ts";
import { Routes } from "../../node/calls/routes.ts";
import { Watch } from "../../node/calls/watch.ts";
import type { ReplicaId } from "../../node/meta/ids.ts";
import { hashLayout } from "../../node/meta/slot.ts";
import { progressOf } from "../../node/replication/core/follower-track.ts";
import { budget } from "../support/random-budget.ts";
import { TestDataPlane, TestDisk } from "../support/storage/test-data-plane.ts";
import { LOG_DIRECTORY, TABLE } from "../support/storage/test-log.ts";
import { nodeIdOf } from "../support/topology-arbitrary.ts";
import { waitFor } from "../support/wait-for.ts";

test("written data survives a clean stop, a kill and a power cut", async () => {
  let node = await new TestDataPlane(new TestDisk()).lead(3);
  for (let i = 0; i < 50; i++) await node.run(i % 3, "SET", `k${i}`, i);
  expect(await node.endTurn()).toBeUndefined();
  await node.plane.stop();
  await node.plane.stop();
  node = await new TestDataPlane(node.disk).lead(3);
  expect(node.plane.report.replayedCount).toBe(0);
  expect(await node.run(1, "GET", "k4")).toBe("$1\r\n4\r\n");
  await node.run(1, "SET", "k4", "five");
  await node.endTurn();
  node = await new TestDataPlane(await node.die()).lead(3);
  expect(node.plane.report.replayedCount).toBe(1);
  expect(await node.run(1, "GET", "k4")).toBe("$4\r\nfive\r\n");
  await node.run(1, "APPEND", "k4", "!");
  await node.endTurn();
  node = await new TestDataPlane(await node.die(3)).lead(3);
  expect(await node.run(1, "GET", "k4")).toBe("$5\r\nfive!\r\n");
  expect(node.fatals).toEqual([]);
});

test("the log of a replicated slot is replayed only once the replica's role is known", async () => {
  let node = await new TestDataPlane(new TestDisk()).lead(2);
  await node.run(0, "SET", "a", 1);
  await node.run(1, "SET", "a", 1);
  await node.endTurn();
  node = new TestDataPlane(await node.die(), { hasPeers: (_, slot) => slot === 1 });
  await node.plane.start();
  expect(node.replica(0).applied.index).toBe(1);
  expect(node.replica(1).applied.index).toBe(0);
  await node.replica(1).becomeLeader(5);
  expect(await node.run(1, "GET", "a")).toBe("$1\r\n1\r\n");
});

test("a dropped replica stays dropped after a crash, and a new replica of its slot starts empty", async () => {
  let node = await new TestDataPlane(new TestDisk()).lead(2);
  await node.run(0, "SET", "a", 1);
  await node.endTurn();
  await node.plane.engine.flusher.flushAll();
  await node.plane.replicas.drop([{ table: TABLE, slot: 0, replica: 1 as ReplicaId }]);
  expect(node.plane.replicas.find(TABLE, 0)).toBeUndefined();
  node = new TestDataPlane(await node.die(1));
  await node.plane.start();
  expect(node.plane.replicas.find(TABLE, 0)).toBeUndefined();
  expect(node.plane.replicas.find(TABLE, 1)).toBeDefined();
  await node.plane.replicas.create([{ table: TABLE, slot: 0, replica: 9 as ReplicaId }]);
  await node.replica(0).becomeLeader(1);
  expect(await node.run(0, "GET", "a")).toBe("$-1\r\n");
  node = new TestDataPlane(await node.die(1));
  await node.plane.start();
  expect(node.replica(0).replica).toBe(9);
});

test("log segments are deleted once their entries are durable in the database", async () => {
  const node = await new TestDataPlane(new TestDisk(), { pinnedLogBytes: 30_000 }).lead(2);
  await node.run(1, "SET", "pinning", 1);
  for (let i = 0; i < 500; i++) {
    await node.run(0, "SET", `k${i % 10}`, "x".repeat(200));
    await node.endTurn();
  }
  const before = node.disk.files.list(LOG_DIRECTORY).length;
  expect(before).toBeGreaterThan(8);
  for (let i = 0; i < 40 && node.disk.files.list(LOG_DIRECTORY).length > 4; i++) await node.clock.advanceAsync(250);
  expect(node.disk.files.list(LOG_DIRECTORY).length).toBeLessThanOrEqual(4);
  const again = await new TestDataPlane(await node.die(5)).lead(2);
  expect(await again.run(1, "GET", "pinning")).toBe("$1\r\n1\r\n");
  expect(await again.read(0, ["k3"])).toEqual([`$200\r\n${"x".repeat(200)}\r\n`]);
});

test("a clean stop leaves one log segment and nothing to replay", async () => {
  const node = await new TestDataPlane(new TestDisk()).lead(2);
  for (let i = 0; i < 200; i++) {
    await node.run(i % 2, "SET", `k${i}`, "x".repeat(200));
    await node.endTurn();
  }
  await node.plane.stop();
  expect(node.disk.files.list(LOG_DIRECTORY).length).toBe(1);
  const again = await new TestDataPlane(node.disk).lead(2);
  expect(again.plane.report.replayedCount).toBe(0);
  expect(again.replica(1).last.index).toBe(100);
  expect(await again.read(1, ["k1"])).toEqual([`$200\r\n${"x".repeat(200)}\r\n`]);
});

test("a node with a full disk serves reads, and refuses writes until space is free again", async () => {
  const node = await new TestDataPlane(new TestDisk(), { watermarkBytes: 1000 }).lead(1);
  await node.run(0, "SET", "a", 1);
  await node.endTurn();
  node.disk.files.freeBytes = 50;
  await node.run(0, "SET", "a", "2".repeat(100));
  expect(await node.endTurn()).toMatch(/^MISCONF/);
  expect(await node.run(0, "GET", "a")).toBe("$1\r\n1\r\n");
  await expect(node.run(0, "SET", "a", 3)).rejects.toThrow(/OOM the disk is full/);
  await node.clock.advanceAsync(2000);
  await expect(node.run(0, "SET", "a", 3)).rejects.toThrow(/less than/);
  node.disk.files.freeBytes = 1e6;
  await node.clock.advanceAsync(2000);
  await node.run(0, "SET", "a", 3);
  expect(await node.endTurn()).toBeUndefined();
  expect(await node.run(0, "GET", "a")).toBe("$1\r\n3\r\n");
});

/**
 * Returns a node whose database was closed because the disk is full, and cannot reopen until `makeRoom` is called.
 * The database has `a` = 1, which is not cached.
 */
async function withClosedDatabase(): Promise<{ node: TestDataPlane; makeRoom: () => Promise<void> }> {
  const first = await new TestDataPlane(new TestDisk()).lead(2);
  await first.run(0, "SET", "a", 1);
  await first.endTurn();
  await first.plane.stop();
  const node = await new TestDataPlane(first.disk).lead(2);
  const { faults } = node.disk.store;
  faults.beforeWrite = faults.beforeOpen = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  await node.run(1, "SET", "b", 1);
  await node.endTurn();
  for (let ms = 0; ms < 10_000; ms += 250) await node.clock.advanceAsync(250);
  expect(() => node.disk.store.getSync(Buffer.from("a"))).toThrow("not open");
  const makeRoom = async () => {
    faults.beforeWrite = faults.beforeOpen = async () => {};
    for (let ms = 0; ms < 5000; ms += 250) await node.clock.advanceAsync(250);
  };
  return { node, makeRoom };
}

test("a WATCH that has stopped waiting while a full disk keeps the database closed aborts only its own transaction", async () => {
  const { node, makeRoom } = await withClosedDatabase();
  const { shard } = node.replica(0);
  const routes = new Routes(nodeIdOf(1), node.clock);
  const watch = new Watch(routes, { table: { id: TABLE, ...hashLayout(1) }, slot: 0 });
  const keys = [{ database: 0, key: Buffer.from("a") }];
  let added = watch.addHere(node.plane.executors, keys);
  while (added === "watchLoad") added = watch.addHere(node.plane.executors, keys);
  expect(added).toBe(true);
  expect(watch.lastMark).toBeUndefined();
  expect(watch.isIntactHere(shard)).toBe(false);
  expect(await node.run(1, "GET", "b")).toBe("$1\r\n1\r\n");
  await makeRoom();
  expect(watch.isIntactHere(shard)).toBe(false);
  expect(await node.run(0, "GET", "a")).toBe("$1\r\n1\r\n");
});

test("save() resolves once earlier writes are in the database, and calls during a save share the next save", async () => {
  const node = await new TestDataPlane(new TestDisk()).lead(2);
  const { plane, clock } = node;
  await node.run(0, "SET", "a", 1);
  await node.endTurn();
  clock.advance(1500);
  const calledMs = clock.wallMs();
  const first = plane.save();
  await node.run(1, "SET", "b", 1);
  await node.endTurn();
  const second = plane.save();
  expect(plane.save()).toBe(second);
  await first;
  expect(plane.lastSaveMs).toBeGreaterThanOrEqual(calledMs);
  await second;
  const { engine } = plane;
  expect([0, 1].map((slot) => engine.slot(TABLE, slot)?.flushed.applied.index)).toEqual([1, 1]);
  node.disk.store.faults.beforeWrite = () => Promise.reject(new OperatingError("StoreFull", "no room"));
  await node.run(1, "SET", "b", 2);
  await node.endTurn();
  await expect(plane.save()).rejects.toThrow("the disk is full");
});

test.each<[string, (node: TestDataPlane) => Promise<unknown>]>([
  ["a save", ({ plane }) => plane.save()],
  ["the snapshot for a verification or for lost writes", (node) => node.replica(0).openStored()],
  ["the snapshot for a follower", (node) => node.replica(0).openSnapshot(0)],
])("%s fails if a log append fails during its flush", async (_, flush) => {
  const node = await new TestDataPlane(new TestDisk()).lead(1);
  const { lastSaveMs } = node.plane;
  await node.run(0, "SET", "acknowledged", 1);
  await node.endTurn();
  node.clock.advance(100);
  node.disk.files.failWriteWith = "EIO";
  await node.run(0, "SET", "refused", 1);
  await expect(flush(node)).rejects.toMatchObject({ code: "LogRefused" });
  expect([node.plane.lastSaveMs, node.fatals]).toEqual([lastSaveMs, []]);
});

test.each([20, 500, 5000])(
  "LTRIM of an uncached list reduces the slot's size: elements of %i bytes",
  async (length) => {
    const cacheBytes = 64 * 1024 * 1024;
    const first = await new TestDataPlane(new TestDisk(), { cacheBytes }).lead(1);
    const elements = Array.from({ length: 100 }, () => "x".repeat(length));
    for (let i = 0; i < 60; i++) await first.run(0, "RPUSH", "list", ...elements);
    await first.run(0, "SET", "other", "y".repeat(1000));
    await first.endTurn();
    const fullBytes = first.plane.engine.slot(TABLE, 0)?.sizeBytes ?? 0;
    await first.plane.stop();
    const node = await new TestDataPlane(first.disk, { cacheBytes }).lead(1);
    await node.run(0, "LTRIM", "list", 3000, 3001);
    await node.endTurn();
    await node.plane.engine.flusher.flushAll();
    const leftBytes = node.plane.engine.slot(TABLE, 0)?.sizeBytes ?? 0;
    expect(leftBytes).toBeGreaterThan(1000);
    expect(leftBytes).toBeLessThan(1000 + 2 * length + fullBytes / 20);
  },
);

test("a failed fsync of the log is fatal for the node", async () => {
  const node = await new TestDataPlane(new TestDisk()).lead(1);
  node.disk.files.failSyncWith = "EIO";
  await node.run(0, "SET", "a", 1);
  expect(await node.endTurn()).toMatch(/^MISCONF/);
  expect(node.fatals).toMatchObject([{ code: "BinlogSyncFailed" }]);
});

const KEYS = ["a", "b", "c"];

test("after any crash, each slot holds a prefix of its writes that includes every acknowledged write", async () => {
  const slot = fc.nat(2);
  const key = fc.constantFrom(...KEYS);
  const step = fc.oneof(
    { weight: 8, arbitrary: fc.record({ kind: fc.constant("set" as const), slot, key, size: fc.nat(300) }) },
    { weight: 4, arbitrary: fc.record({ kind: fc.constant("append" as const), slot, key }) },
    { weight: 3, arbitrary: fc.record({ kind: fc.constant("del" as const), slot, key }) },
    { weight: 6, arbitrary: fc.constant({ kind: "turn" as const }) },
    { weight: 1, arbitrary: fc.constant({ kind: "failingTurn" as const }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("flush" as const), slot }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("time" as const), ms: fc.nat(4000) }) },
    { weight: 1, arbitrary: fc.constant({ kind: "kill" as const }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("power" as const), seed: fc.nat() }) },
  );
  const policy = fc.constantFrom("always" as const, "everysec" as const);
  const power = { kind: "power" as const, seed: 0 };
  /** A fixed example: a process that dies in the middle of a turn must not write that turn after its successor has started. */
  const amidTurn = [
    power,
    { kind: "set" as const, slot: 0, key: "a", size: 0 },
    power,
    { kind: "time" as const, ms: 0 },
  ];
  await fc.assert(
    fc.property(policy, fc.array(step, { maxLength: 40 }), async (fsync, steps) => {
      const options = { fsync, segmentBytes: 3000, pinnedLogBytes: 6000 };
      let node = await new TestDataPlane(new TestDisk(), options).lead(3);
      const contents = () => Promise.all([0, 1, 2].map((at) => node.read(at, KEYS)));
      /** The contents that a crash may leave: those after the last completed turn, or after any flush since then. */
      let allowed = [await contents()];
      let count = 0;
      for (const at of steps) {
        if (at.kind === "set") await node.run(at.slot, "SET", at.key, String(count++).padEnd(at.size, "."));
        else if (at.kind === "append") await node.run(at.slot, "APPEND", at.key, "+");
        else if (at.kind === "del") await node.run(at.slot, "DEL", at.key);
        else if (at.kind === "time") {
          expect(await node.endTurn()).toBeUndefined();
          allowed = [await contents()];
          await node.clock.advanceAsync(at.ms);
        } else if (at.kind === "flush") {
          const space = node.plane.engine.slot(TABLE, at.slot);
          if (space) await node.plane.engine.flusher.flush(space);
          allowed.push(await contents());
        } else if (at.kind === "turn") {
          expect(await node.endTurn()).toBeUndefined();
          allowed = [await contents()];
        } else if (at.kind === "failingTurn") {
          node.disk.files.failWriteWith = "EIO";
          await node.endTurn();
          node.disk.files.failWriteWith = undefined;
          const left = await contents();
          expect(allowed).toContainEqual(left);
          allowed = [left];
        } else {
          const disk = await node.die(at.kind === "power" ? at.seed : undefined);
          node = await new TestDataPlane(disk, options).lead(3);
          const after = await contents();
          // With everysec, a power cut may lose the last seconds. binlog/recovery.test.ts checks that a prefix survives.
          if (at.kind === "kill" || fsync === "always") expect(allowed).toContainEqual(after);
          allowed = [after];
        }
      }
      expect(node.fatals).toEqual([]);
    }),
    { numRuns: budget(150), examples: [["always", [...amidTurn, power]]] },
  );
});

/** Advances the clock in steps of 250 ms, so that the work of one timer ends before the next timer fires. */
async function pass(node: TestDataPlane, ms: number): Promise<void> {
  for (let at = 0; at < ms; at += 250) {
    await node.clock.advanceAsync(250);
    await node.endTurn();
  }
}

test("expired keys of an idle slot are removed in the background, even after a restart", async () => {
  let node = await new TestDataPlane(new TestDisk()).lead(3);
  for (let i = 0; i < 20; i++) await node.run(0, "SET", `k${i}`, i, "PX", 10_000);
  await node.run(0, "SET", "stays", 1);
  await node.run(1, "SET", "later", 1, "PX", 60_000);
  await node.endTurn();
  await pass(node, 5000);
  expect(node.replica(0).shard.recordCount).toBe(21);
  await pass(node, 10_000);
  expect(node.replica(0).shard.recordCount).toBe(1);
  expect(node.replica(0).last.index).toBe(22);
  expect(node.replica(1).last.index).toBe(1);
  expect(node.replica(2).last.index).toBe(0);
  node = await new TestDataPlane(await node.die(), {}, node.clock.wallMs()).lead(3);
  await pass(node, 60_000);
  expect(node.replica(1).shard.recordCount).toBe(0);
});

test("keys that expire before their first flush leave the key count within a second", async () => {
  const node = await new TestDataPlane(new TestDisk()).lead(1);
  await node.run(0, "SET", "stays", 1);
  for (let i = 0; i < 20; i++) await node.run(0, "SET", `k${i}`, i, "PX", 100);
  await node.endTurn();
  await pass(node, 1000);
  expect(node.plane.engine.stats.flushes).toBe(0);
  expect(node.replica(0).shard.recordCount).toBe(1);
});

test("a StoreFailed error during a read is fatal for the node", async () => {
  const first = await new TestDataPlane(new TestDisk()).lead(1);
  await first.run(0, "SET", "k", 1);
  await first.endTurn();
  await first.plane.stop();
  for (const command of [
    ["GET", "k"],
    ["SET", "k", "2"],
    ["KEYS", "*"],
  ]) {
    const node = await new TestDataPlane(first.disk).lead(1);
    const broken = new OperatingError("StoreFailed", "the disk is gone");
    node.disk.store.faults.delayRead = node.disk.store.faults.onReadSync = () => {
      throw broken;
    };
    const ended = node.run(0, ...command).catch(() => undefined);
    await waitFor(() => node.fatals.length > 0, { what: "the node to end" });
    expect(node.fatals[0]).toBe(broken);
    delete node.disk.store.faults.delayRead;
    delete node.disk.store.faults.onReadSync;
    await ended;
    await node.plane.stop();
  }
});

test("log entries that change no data do not pin old segments", async () => {
  const node = await new TestDataPlane(new TestDisk(), { segmentBytes: 2000, pinnedLogBytes: 4000 }).lead(2);
  node.replica(0).shard.advanceTime();
  for (let i = 0; i < 100; i++) {
    await node.run(1, "SET", "k", "x".repeat(100));
    await node.endTurn();
  }
  await pass(node, 10_000);
  expect(node.disk.files.list(LOG_DIRECTORY).length).toBeLessThanOrEqual(3);
  await node.plane.stop();
  const again = await new TestDataPlane(node.disk).lead(2);
  expect(again.plane.report.replayedCount).toBe(0);
  expect(again.replica(0).last.index).toBe(1);
});

test("a follower of an idle slot does not pin old log segments after a crash", async () => {
  const options = { hasPeers: () => true, segmentBytes: 2000, pinnedLogBytes: 4000 };
  let node = await new TestDataPlane(new TestDisk(), options).lead(2);
  await node.run(0, "SET", "a", 1);
  await node.endTurn();
  node = new TestDataPlane(await node.die(), options);
  await node.plane.start();
  node.replica(0).becomeFollower(node.replica(0).term);
  await node.replica(1).becomeLeader(node.replica(1).term + 1);
  // Replication makes this call once a replica leads, or has joined its leader's stream.
  for (const replica of node.plane.replicas.all()) replica.setFollowerProgress(progressOf([]));
  for (let i = 0; i < 100; i++) {
    await node.run(1, "SET", "k", "x".repeat(100));
    await node.endTurn();
  }
  await pass(node, 10_000);
  expect(node.disk.files.list(LOG_DIRECTORY).length).toBeLessThanOrEqual(3);
  await node.replica(0).becomeLeader(node.replica(0).term + 1);
  expect(await node.run(0, "GET", "a")).toBe("$1\r\n1\r\n");
});

test("a follower applies entries no faster than its database can flush them", async () => {
  const cacheBytes = 1024 * 1024;
  const leader = await new TestDataPlane(new TestDisk(), { cacheBytes: 16 * cacheBytes }).lead(1);
  for (let i = 0; i < 4000; i++) await leader.run(0, "SET", `k${i}`, "x".repeat(1000));
  await leader.endTurn();
  const node = await new TestDataPlane(new TestDisk(), { cacheBytes }).lead(1);
  const [from, to] = [leader.replica(0), node.replica(0)];
  to.becomeFollower(to.term);
  let mostBytes = 0;
  const sampleDirtyBytes = () => {
    mostBytes = Math.max(mostBytes, node.plane.engine.stats.dirtyBytes);
  };
  node.disk.store.faults.beforeWrite = async () => {
    for (let turn = 0; turn < 20; turn++) {
      await new Promise((resolve) => setImmediate(resolve));
      sampleDirtyBytes();
    }
  };
  while (to.last.index < from.last.index) {
    to.appendFromLeader(from.entriesFrom(to.last.index + 1, 50_000) ?? []);
    await node.endTurn();
    sampleDirtyBytes();
  }
  await to.becomeLeader(to.term + 1);
  expect(to.applied).toEqual(from.last);
  expect(mostBytes).toBeLessThan(cacheBytes);
});

test("active expiry can be switched off", async () => {
  const node = await new TestDataPlane(new TestDisk()).lead(1);
  node.plane.setActiveExpiry(false);
  await node.run(0, "SET", "a", 1, "PX", 1000);
  await node.endTurn();
  await pass(node, 10_000);
  expect([node.replica(0).shard.recordCount, node.replica(0).last.index]).toEqual([1, 1]);
  node.plane.setActiveExpiry(true);
  await pass(node, 3000);
  expect(node.replica(0).shard.recordCount).toBe(0);
});

test.each([0, 1, 2, 3])(
  "stopping during a long recovery shuts down cleanly and loses no data: stop after %d ticks",
  async (rounds) => {
    const options = { segmentBytes: 10_000_000, cacheBytes: 16 * 1024 * 1024 };
    let node = await new TestDataPlane(new TestDisk(), options).lead(1);
    for (let i = 0; i < 7000; i++) await node.run(0, "INCR", "k");
    await node.endTurn();
    node = new TestDataPlane(await node.die(), options);
    const started = node.plane.start().catch((error) => expect(error).toMatchObject({ code: "Stopping" }));
    for (let i = 0; i < rounds; i++) await new Promise((resolve) => setImmediate(resolve));
    await node.plane.stop();
    await started;
    expect(node.fatals).toEqual([]);
    node = await new TestDataPlane(node.disk, options).lead(1);
    expect(await node.run(0, "GET", "k")).toBe("$4\r\n7000\r\n");
  },
);
