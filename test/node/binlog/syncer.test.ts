import { expect, test, vi } from "vitest";
import { delay } from "../../../node/base/clock.ts";
import { isBehind, type LogPlace } from "../../../node/binlog/local-record.ts";
import { appendSet, TestLog } from "../../support/storage/test-log.ts";

test("with fsync=always, a tick's writes are durable when the tick ends", () => {
  const machine = new TestLog();
  const log = machine.open({ fsync: "always" });
  appendSet(log, 0, "a");
  log.writer.endTurn();
  expect(log.syncer.durable).toEqual(log.syncer.written);
});

test("with fsync=everysec, the log is synced once a second in the background", async () => {
  const machine = new TestLog();
  const log = machine.open({ fsync: "everysec" });
  await machine.clock.advanceAsync(1000);
  const before = machine.files.syncCount;
  for (let i = 0; i < 100; i++) {
    appendSet(log, 0, i);
    log.writer.endTurn();
    await machine.clock.advanceAsync(30);
  }
  expect(machine.files.syncCount - before).toBe(3);
  appendSet(log, 0, "last");
  log.writer.endTurn();
  expect(log.syncer.durable).not.toEqual(log.syncer.written);
  await machine.clock.advanceAsync(1000);
  expect(log.syncer.durable).toEqual(log.syncer.written);
  await machine.clock.advanceAsync(5000);
  expect(machine.files.syncCount - before).toBe(4);
});

test("with fsync=everysec, a write waits for the disk if the background sync is two seconds late", async () => {
  const machine = new TestLog();
  const log = machine.open({ fsync: "everysec" });
  machine.files.holdsSyncs = true;
  appendSet(log, 0, "a");
  log.writer.endTurn();
  await machine.clock.advanceAsync(1900);
  appendSet(log, 0, "b");
  log.writer.endTurn();
  expect(log.syncer.lateSyncCount).toBe(0);
  await machine.clock.advanceAsync(1500);
  appendSet(log, 0, "c");
  log.writer.endTurn();
  expect(log.syncer.lateSyncCount).toBe(1);
  expect(log.syncer.durable).toEqual(log.syncer.written);
  machine.files.releaseSyncs();
  await log.stop();
  expect(machine.fatals).toEqual([]);
});

test.each([
  [100, false],
  [900, false],
  [1500, true],
  [1900, true],
  [6000, true],
])("with fsync=everysec and syncs of %i ms, at most two seconds of writes are unsynced", async (syncMs, blocks) => {
  const machine = new TestLog();
  const { clock, files } = machine;
  const log = machine.open({ fsync: "everysec" });
  vi.spyOn(files, "awaitRelease").mockImplementation(() => delay(clock, syncMs));
  // Sync once before measuring: a new file's first sync takes longer, because it also syncs the directory.
  appendSet(log, 0, "first");
  log.writer.endTurn();
  log.syncer.syncNow();
  const writes: { readonly place: LogPlace; readonly atMs: number }[] = [];
  let longestMs = 0;
  for (let i = 0; i < 300; i++) {
    appendSet(log, 0, i);
    log.writer.endTurn();
    const atMs = clock.monotonicMs();
    writes.push({ place: log.syncer.written, atMs });
    const oldest = writes.find(({ place }) => isBehind(place, log.syncer.durable));
    longestMs = Math.max(longestMs, atMs - (oldest?.atMs ?? atMs));
    await clock.advanceAsync(50);
  }
  expect(longestMs).toBeGreaterThan(500);
  expect(longestMs).toBeLessThanOrEqual(2000);
  expect(log.syncer.lateSyncCount > 0).toBe(blocks);
});

test("with fsync=no, the log is synced only on request", async () => {
  const machine = new TestLog();
  const log = machine.open({ fsync: "no" });
  appendSet(log, 0, "a");
  log.writer.endTurn();
  await machine.clock.advanceAsync(10_000);
  expect(log.syncer.durable).not.toEqual(log.syncer.written);
  const before = machine.files.syncCount;
  await Promise.all([log.syncer.sync(), log.syncer.sync()]);
  expect(log.syncer.durable).toEqual(log.syncer.written);
  expect(machine.files.syncCount - before).toBe(1);
});

test("a sync does not count entries as durable that were written while it ran", async () => {
  const machine = new TestLog();
  const log = machine.open({ fsync: "no" });
  await log.syncer.sync();
  appendSet(log, 0, "a");
  log.writer.endTurn();
  const first = log.syncer.written;
  machine.files.holdsSyncs = true;
  const syncing = log.syncer.sync();
  appendSet(log, 0, "b");
  log.writer.endTurn();
  machine.files.releaseSyncs();
  await syncing;
  expect(log.syncer.durable).toEqual(first);
});

test("one sync makes the entries of all unsynced segments durable", async () => {
  const machine = new TestLog();
  const log = machine.open({ fsync: "no", segmentBytes: 300 });
  for (let i = 0; i < 10; i++) {
    appendSet(log, 0, i);
    log.writer.endTurn();
  }
  await log.syncer.sync();
  expect(log.syncer.durable.segment).toBe(log.index.segments.at(-1)?.firstSequence);
  machine.files.losePower(1);
  expect(machine.open().recovered.entryCount).toBe(10);
});

test("a failed fsync is fatal, on the main thread and in the background", async () => {
  for (const fsync of ["always", "no"] as const) {
    const machine = new TestLog();
    const log = machine.open({ fsync });
    machine.files.failSyncWith = "EIO";
    appendSet(log, 0, "a");
    if (fsync === "always") expect(() => log.writer.endTurn()).toThrow("fsync failed");
    else log.writer.endTurn();
    await expect(log.syncer.sync()).rejects.toMatchObject({ code: "BinlogSyncFailed" });
    expect(machine.fatals).toMatchObject([{ code: "BinlogSyncFailed" }]);
    appendSet(log, 0, "b");
    expect(() => log.writer.endTurn()).toThrow("fsync failed");
    await log.stop();
  }
});

test("stop() syncs the log, and is idempotent", async () => {
  const machine = new TestLog();
  const log = machine.open({ fsync: "everysec" });
  appendSet(log, 0, "a");
  log.writer.endTurn();
  await log.stop();
  await log.stop();
  expect(machine.clock.pendingCount).toBe(0);
  machine.files.losePower(3);
  expect(machine.open().recovered.entryCount).toBe(1);
});

test("background syncs and segment deletion do not block the main thread", async () => {
  const machine = new TestLog();
  const log = machine.open({ segmentBytes: 100 });
  const onMainThread = [vi.spyOn(machine.files, "syncDirectory"), vi.spyOn(machine.files, "remove")];
  const synced = vi.spyOn(machine.files, "syncDirectoryInBackground").mockResolvedValue();
  const removed = vi.spyOn(machine.files, "removeInBackground").mockResolvedValue();
  for (const value of [1, 2, 3]) {
    appendSet(log, 0, value);
    log.writer.endTurn();
  }
  await log.syncer.sync();
  expect(synced).toHaveBeenCalled();
  const segments = [...log.index.segments];
  await Promise.all(segments.slice(2).map((segment) => log.dropBefore(segment)));
  expect(removed.mock.calls.flat()).toEqual(segments.slice(0, 3).map(({ path }) => path));
  for (const spy of onMainThread) expect(spy).not.toHaveBeenCalled();
});
