import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { nextTurn } from "../../../node/base/clock.ts";
import type { Binlog } from "../../../node/binlog/binlog.ts";
import { STAGED_FROM_BYTES } from "../../../node/binlog/staging.ts";
import type { FsyncPolicy } from "../../../node/binlog/syncer.ts";
import { budget } from "../../support/random-budget.ts";
import { appendSet, REPLICA, readValues, TABLE, TestLog } from "../../support/storage/test-log.ts";

const KIB = 1024;

/** Returns the number of bytes after the last record of each segment. */
function countZeros(machine: TestLog, log: Binlog): number[] {
  return log.index.segments.map(({ path, sizeBytes }) => (machine.files.files.get(path)?.sizeBytes ?? 0) - sizeBytes);
}

async function writeAndWait(log: Binlog, count: number, value = "v"): Promise<void> {
  for (let i = 0; i < count; i++) {
    appendSet(log, 0, value);
    log.writer.endTurn();
    await log.syncer.syncForReply();
    await nextTurn();
  }
}

/** Delays the zeros until the returned function is called. */
function holdZeros(machine: TestLog): () => Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  machine.files.beforeAppend = () => promise;
  return async () => {
    resolve();
    await nextTurn();
  };
}

function appendStaged(log: Binlog): void {
  const prepared = log.writer.prepare([Argv.of("SET", "key", Buffer.alloc(STAGED_FROM_BYTES, "x"))]);
  while (!prepared.step());
  log.writer.appendPrepared(log.slot(TABLE, 0, REPLICA), { nowMs: 1, seed: 0, level: 1 }, prepared);
  log.writer.endTurn();
}

test.each<FsyncPolicy>(["always", "no"])("few awaited syncs make the file longer: fsync %s", async (fsync) => {
  const machine = new TestLog();
  const log = machine.open({ fsync });
  await writeAndWait(log, 10, "v".repeat(4 * KIB));
  const sizes = new Set<number>();
  for (let i = 0; i < 300; i++) {
    await writeAndWait(log, 1, "v".repeat(4 * KIB));
    const [zeroBytes = 0] = countZeros(machine, log);
    expect(zeroBytes).toBeGreaterThan(0);
    sizes.add(log.sizeBytes() + zeroBytes);
  }
  expect(sizes.size).toBeLessThanOrEqual(4);
});

test("a log gets no zeros if no reply waits for its syncs, or if they are large", async () => {
  const machine = new TestLog();
  const log = machine.open({ fsync: "everysec" });
  for (let i = 0; i < 30; i++) {
    appendSet(log, 0, i);
    log.writer.endTurn();
    await log.syncer.sync();
  }
  expect(countZeros(machine, log)).toEqual([0]);
  await writeAndWait(log, 30, "v".repeat(256 * KIB));
  expect(countZeros(machine, log)).toEqual([0]);
});

test("a segment loses its zeros when the next one starts, also for a staged entry, and at a clean stop", async () => {
  const machine = new TestLog();
  const log = machine.open();
  const hasZeros = () => countZeros(machine, log).map((count) => count > 0);
  await writeAndWait(log, 10);
  expect(hasZeros()).toEqual([true]);
  log.writer.segmentBytes = 1;
  await writeAndWait(log, 1);
  log.writer.segmentBytes = 64 * KIB * KIB;
  await writeAndWait(log, 10);
  expect(hasZeros()).toEqual([false, true]);
  appendStaged(log);
  await writeAndWait(log, 20);
  expect(hasZeros()).toEqual([false, false, true]);
  await log.stop();
  machine.files.losePower(1);
  expect(countZeros(machine, log)).toEqual([0, 0, 0]);
  expect(readValues(machine.open(), 0)).toHaveLength(42);
});

test("zeros that the log has overtaken replace no record, and no segment starts before they are written", async () => {
  const machine = new TestLog();
  const log = machine.open({ segmentBytes: 32 * KIB });
  const release = holdZeros(machine);
  await writeAndWait(log, 50, "v".repeat(KIB));
  appendStaged(log);
  expect(countZeros(machine, log)).toEqual([0]);
  await release();
  await writeAndWait(log, 2);
  expect(countZeros(machine, log)).toEqual([0, 0]);
  expect(readValues(machine.open(), 0)).toHaveLength(53);
});

test("a clean stop waits for zeros in flight, and removes them", async () => {
  const machine = new TestLog();
  const log = machine.open();
  const release = holdZeros(machine);
  await writeAndWait(log, 10);
  const stopped = log.stop();
  await nextTurn();
  await release();
  await stopped;
  expect(countZeros(machine, log)).toEqual([0]);
});

test("the zeros return after a failed write has truncated them, and a full disk only prevents them", async () => {
  const machine = new TestLog();
  const log = machine.open();
  await writeAndWait(log, 10);
  machine.files.failWriteWith = "EIO";
  await expect(writeAndWait(log, 1)).rejects.toMatchObject({ code: "BinlogWriteFailed" });
  log.writer.forgetTurn();
  machine.files.failWriteWith = undefined;
  expect(countZeros(machine, log)).toEqual([0]);
  machine.files.freeBytes = 8 * KIB;
  await writeAndWait(log, 20);
  expect(machine.files.freeBytes).toBe(0);
  machine.files.freeBytes = Number.POSITIVE_INFINITY;
  await writeAndWait(log, 10);
  expect(countZeros(machine, log)[0]).toBeGreaterThan(200 * KIB);
  const again = machine.open();
  expect([readValues(again, 0)?.length, again.recovered.cutBytes]).toEqual([40, 0]);
});

test("recovery refuses a synced record that has turned into zeros, even the last one before the zeros", async () => {
  const machine = new TestLog();
  const log = machine.open();
  await writeAndWait(log, 10);
  const start = log.sizeBytes();
  await writeAndWait(log, 1);
  machine.files.files.get(log.index.segments[0]?.path ?? "")?.bytes.fill(0, start, log.syncer.durable.offset);
  expect(() => machine.open()).toThrow(expect.objectContaining({ code: "BinlogCorrupt" }));
});

test("after a power cut that keeps any sectors of the overwritten zeros, the log is a prefix with every synced entry", async () => {
  const step = fc.oneof(
    { weight: 4, arbitrary: fc.record({ kind: fc.constant("write" as const), size: fc.nat(6000) }) },
    { weight: 4, arbitrary: fc.record({ kind: fc.constant("wait" as const), count: fc.nat(10) }) },
    fc.record({ kind: fc.constantFrom("fail" as const, "hold" as const, "release" as const) }),
    fc.record({ kind: fc.constant("resize" as const), segmentBytes: fc.constantFrom(KIB, 24 * KIB, 64 * KIB) }),
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("power" as const), seed: fc.nat() }) },
  );
  let cutsOverZeros = 0;
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: "max" }), async (steps) => {
      let machine = new TestLog();
      let log = machine.open({ segmentBytes: 24 * KIB });
      await log.syncer.sync();
      let written: string[] = [];
      let syncedCount = 0;
      let release = async () => {};
      for (const [number, at] of steps.entries()) {
        if (at.kind === "write") {
          written.push(String(number).padEnd(at.size, "."));
          appendSet(log, 0, written.at(-1) ?? "");
          log.writer.endTurn();
        } else if (at.kind === "wait") {
          await writeAndWait(log, at.count);
          written.push(...Array<string>(at.count).fill("v"));
          if (at.count > 0) syncedCount = written.length;
        } else if (at.kind === "fail") {
          machine.files.failWriteWith = "EIO";
          appendSet(log, 0, "failed");
          expect(() => log.writer.endTurn()).toThrow();
          log.writer.forgetTurn();
          machine.files.failWriteWith = undefined;
        } else if (at.kind === "resize") log.writer.segmentBytes = at.segmentBytes;
        else if (at.kind === "power") {
          if (syncedCount < written.length && countZeros(machine, log).some((count) => count > 0)) cutsOverZeros++;
          machine = Object.assign(new TestLog(), { files: machine.files.takeOver() });
          machine.files.losePower(at.seed);
          log = machine.open({ segmentBytes: 24 * KIB });
          const values = readValues(log, 0) ?? [];
          expect(values.length).toBeGreaterThanOrEqual(syncedCount);
          expect(values).toEqual(written.slice(0, values.length));
          written = values;
          syncedCount = values.length;
        } else {
          await release();
          if (at.kind === "hold") release = holdZeros(machine);
        }
      }
    }),
    { numRuns: budget(150) },
  );
  expect(cutsOverZeros).toBeGreaterThan(0);
});

test("reserved no-ops are written although the disk has filled up, and their spare zeros go with the segment", () => {
  const machine = new TestLog();
  const log = machine.open({ segmentBytes: 2000 });
  const slots = [0, 1].map((slot) => appendSet(log, slot, "v"));
  log.writer.endTurn();
  log.writer.reserveNoops(2);
  machine.files.freeBytes = 0;
  expect(() => log.writer.reserveNoops(3)).toThrow("ENOSPC");
  log.syncer.syncNow();
  for (const slot of slots) log.writer.appendNoop(slot, { nowMs: 1, seed: 0, level: 1 });
  log.writer.endTurn();
  machine.files.freeBytes = Number.POSITIVE_INFINITY;
  log.writer.reserveNoops(100);
  appendSet(log, 0, "x".repeat(2000));
  log.writer.endTurn();
  expect(countZeros(machine, log)).toEqual([0, 0]);
  expect(machine.open().recovered.entryCount).toBe(5);
});
