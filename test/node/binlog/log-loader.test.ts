import { afterEach, describe, expect, test } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { present } from "../../../node/base/assert.ts";
import { delay } from "../../../node/base/clock.ts";
import { Prng } from "../../../node/base/prng.ts";
import type { Binlog, BinlogOptions } from "../../../node/binlog/binlog.ts";
import { STALL_MS } from "../../../node/binlog/convoys.ts";
import type { SlotLog } from "../../../node/binlog/log-index.ts";
import { tableId } from "../../../node/meta/ids.ts";
import { UNMEASURED_MEMORY } from "../../../node/resp/working-memory.ts";
import { settle } from "../../support/clocks/virtual-clock.ts";
import { testMemory } from "../../support/limits/test-memory.ts";
import { seeds } from "../../support/random-budget.ts";
import { type FollowerOptions, LogFollower } from "../../support/storage/log-follower.ts";
import { REPLICA, TestLog } from "../../support/storage/test-log.ts";

const MIB = 1024 * 1024;
/** The bandwidth of a slow link in bytes per ms, which is 10 Mbit/s. */
const NARROW = 1250;
const VALUE = Buffer.alloc(MIB, "v");

interface Write {
  readonly table?: number;
  readonly slot: number;
  readonly sizeBytes?: number;
}

/** A log that has only its newest chunk in memory, on a disk that takes 2 ms for each read. */
class OldLog extends TestLog {
  readonly log: Binlog;
  #count = 0;

  constructor(options: Partial<BinlogOptions> = {}) {
    super();
    this.log = this.open({ tailBytes: 0, segmentBytes: 6 * MIB, ...options });
    this.files.beforeBackgroundRead = () => delay(this.clock, 2);
  }

  /** The bytes read in the background so far, as a multiple of the log's size. */
  get passes(): number {
    return this.files.backgroundReads.sizeBytes / this.log.sizeBytes();
  }

  fill(sizeBytes: number, draw: (prng: Prng) => Write, prng = new Prng(this.#count + 1)): this {
    const { writer } = this.log;
    for (const endBytes = writer.writtenBytes + sizeBytes; writer.writtenBytes < endBytes; writer.endTurn()) {
      for (let i = 0; i < 8; i++) {
        const { table = 1, slot, sizeBytes = 4000 } = draw(prng);
        const log = this.log.slot(tableId(table), slot, REPLICA);
        log.leadTerm = 1;
        const argv = Argv.of("SET", this.#count++, VALUE.subarray(0, sizeBytes));
        const stamp = { nowMs: 1, seed: 0, level: 1 };
        if (sizeBytes < MIB / 2 - 1000) writer.append(log, stamp, argv);
        else writer.appendPrepared(log, stamp, writer.prepare([argv]));
      }
    }
    return this;
  }

  /** Lets the followers read until `isDone`. Returns the virtual time that this took. */
  async run(followers: readonly LogFollower[], isDone = () => followers.every((one) => one.isDone)): Promise<number> {
    const startMs = this.clock.monotonicMs();
    while (!isDone()) {
      for (const follower of followers) follower.tick(50);
      await this.clock.advanceAsync(50);
      if (this.clock.monotonicMs() - startMs > 120_000) throw new Error("the followers do not catch up");
    }
    return this.clock.monotonicMs() - startMs;
  }

  /** Returns the CRCs of the slot's entries from index `from` on, using a blocking read. */
  readCrcs(slot: SlotLog, from = 1): number[] {
    const crcs: number[] = [];
    this.log.reader.read(slot, { from, to: slot.index }, ({ crc }) => crcs.push(crc) > 0);
    return crcs;
  }
}

const evenly = (slotCount: number, sizeBytes?: number) => (prng: Prng) => ({
  slot: prng.nextBelow(slotCount),
  ...(sizeBytes && { sizeBytes }),
});
/** Picks one of 64 slots for a write. Slot 0 gets a quarter of the writes, and each of the last slots about 1 in 200. */
const skewed = (prng: Prng) => ({ slot: Math.floor(64 * (prng.nextBelow(10_000) / 10_000) ** 3) });

afterEach(() => void Object.assign(testMemory, UNMEASURED_MEMORY));

describe("one follower reads old log about once, and never blocks", () => {
  test.each<[string, (prng: Prng) => Write, FollowerOptions]>([
    ["64 slots in opening order over a narrow link", evenly(64), { order: "opening", bytesPerMs: NARROW }],
    ["slots of very different rates in rotation over a narrow link", skewed, { bytesPerMs: NARROW }],
    ["slots of very different rates in any order", skewed, { order: "random", bytesPerMs: 50_000 }],
    ["512 slots", evenly(512), { bytesPerMs: 50_000 }],
    ["entries of 300 kB", evenly(64, 300_000), { order: "opening", bytesPerMs: 10_000 }],
    ["eight tables", (prng) => ({ table: 1 + (skewed(prng).slot >> 3), slot: prng.nextBelow(8) }), { bytesPerMs: 1e5 }],
  ])("%s", async (_, draw, options) => {
    const old = new OldLog().fill(40 * MIB, draw);
    await old.run([new LogFollower(old.log, options)]);
    expect(old.passes).toBeLessThan(1.5);
    expect(old.files.backgroundReads.count).toBeLessThan(300);
    expect(old.files.blockingReads.count).toBe(0);
  });

  test("far back in the log, where busy slots have few marks", async () => {
    const old = new OldLog().fill(30 * MIB, evenly(8));
    const { index } = old.log;
    const expected = [...index.slots()].map((slot) => old.readCrcs(slot));
    for (const sizeBytes of [2048 * MIB, 0])
      index.addSegment({ firstSequence: 2 ** 40, path: "", sizeBytes, recordCount: 0 });
    index.segments.length -= 2;
    expect([...index.slots()].every(({ ranges }) => ranges[0]?.isBusy)).toBe(true);
    await old.run([new LogFollower(old.log, { bytesPerMs: 50_000 })]);
    expect(old.passes).toBeLessThan(1.5);
    expect(old.files.backgroundReads.count).toBeLessThan(300);
    expect([...index.slots()].map((slot) => old.readCrcs(slot))).toEqual(expected);
  });

  test("while the memory account has no room", async () => {
    testMemory.tryMakeRoom = () => false;
    const old = new OldLog().fill(20 * MIB, skewed);
    await old.run([new LogFollower(old.log, { order: "opening", bytesPerMs: 10_000 })]);
    expect(old.passes).toBeLessThan(1.5);
    expect(old.files.blockingReads.count).toBe(0);
  });
});

test("followers at different positions and speeds read the log about once each, and the slow one delays no other", async () => {
  const old = new OldLog().fill(40 * MIB, skewed);
  const slow = new LogFollower(old.log, { bytesPerMs: NARROW });
  const fast = [new LogFollower(old.log), new LogFollower(old.log, { from: ({ index }) => 1 + (index >> 1) })];
  expect(await old.run([slow, ...fast], () => fast.every(({ isDone }) => isDone))).toBeLessThan(500);
  await old.run([slow]);
  expect(old.passes).toBeLessThan(3);
  expect(old.files.blockingReads.count).toBe(0);
});

test("twelve followers at different positions share the window without blocking reads", async () => {
  const old = new OldLog().fill(30 * MIB, evenly(16));
  const followers = Array.from(
    { length: 12 },
    (_, i) => new LogFollower(old.log, { bytesPerMs: 5000, from: ({ index }) => 1 + Math.floor((index * i) / 12) }),
  );
  await old.run(followers);
  // In total, the twelve followers need 6.5 times the log's size.
  expect(old.passes).toBeLessThan(1.5 * 6.5);
  expect(old.files.blockingReads.count).toBe(0);
});

test("a blocked stream delays the others once, and catches up alone afterwards", async () => {
  const old = new OldLog().fill(30 * MIB, evenly(16));
  const follower = new LogFollower(old.log);
  const blocked = present(follower.streams[3], "a stream");
  follower.tick(1);
  blocked.isBlocked = true;
  const elapsedMs = await old.run([follower]);
  expect(elapsedMs).toBeGreaterThanOrEqual(STALL_MS);
  expect(elapsedMs).toBeLessThan(2 * STALL_MS);
  blocked.isBlocked = false;
  await old.run([follower]);
  expect(old.passes).toBeLessThan(2.1);
});

test.each<[string, Write, (log: SlotLog) => number]>([
  ["a quiet table", { table: 2, slot: 99, sizeBytes: 10 }, () => 1],
  ["a slot that is far ahead", { slot: 99 }, ({ slot, index }) => (slot === 99 ? index >> 1 : 1)],
])("%s does not wait for a busy table on a narrow link", async (_, write, from) => {
  const old = new OldLog().fill(30 * MIB, (prng) => (prng.nextBelow(100) === 0 ? write : evenly(4)(prng)));
  const follower = new LogFollower(old.log, { bytesPerMs: NARROW, messageBytes: 8000, from });
  const quiet = present(
    follower.streams.find(({ log }) => log.slot === 99),
    "a stream",
  );
  expect(await old.run([follower], () => quiet.next > quiet.log.index)).toBeLessThan(2500);
});

test("the slots that one load wakes run in several ticks if they take long", async () => {
  const old = new OldLog().fill(MIB, evenly(16));
  old.files.beforeBackgroundRead = undefined;
  let runCount = 0;
  const run = () => {
    runCount++;
    old.clock.stall(1);
  };
  const wait = { reader: old, onLoading: (loaded: Promise<void>) => void loaded.then(run) };
  for (const slot of old.log.index.slots()) old.log.reader.read(slot, { from: 1, to: slot.index, wait }, () => true);
  await settle();
  expect(runCount).toBeLessThan(8);
  for (let tick = 0; tick < 16; tick++) await settle();
  expect(runCount).toBe(16);
});

test("a slot with few entries reads only their places", async () => {
  const old = new OldLog().fill(20 * MIB, evenly(256));
  await old.run([new LogFollower(old.log, { slots: ({ slot }) => slot === 7 })]);
  expect(old.passes).toBeLessThan(0.2);
});

test("reading recent entries reads no file and starts no timer", async () => {
  const old = new OldLog({ tailBytes: 4 * MIB }).fill(MIB, evenly(8));
  await settle();
  const { pendingCount } = old.clock;
  const follower = new LogFollower(old.log);
  follower.tick(1);
  await settle();
  expect(follower.isDone).toBe(true);
  expect([old.files.backgroundReads.count, old.files.blockingReads.count]).toEqual([0, 0]);
  expect(old.clock.pendingCount).toBe(pendingCount);
});

test("the window and its timer are freed after the last reader has gone", async () => {
  const old = new OldLog().fill(2 * MIB, evenly(8));
  const follower = new LogFollower(old.log);
  follower.tick(1);
  for (const stream of follower.streams) stream.isBlocked = true;
  await old.clock.advanceAsync(15_000);
  expect(old.clock.pendingCount).toBe(0);
  old.readCrcs(present(follower.streams[0], "a stream").log);
  expect(old.files.blockingReads.count).toBeGreaterThan(0);
});

describe("during a load", () => {
  async function beginLoad() {
    const old = new OldLog({ segmentBytes: MIB }).fill(3 * MIB, evenly(1));
    const follower = new LogFollower(old.log);
    const stream = present(follower.streams[0], "a stream");
    follower.tick(1);
    await settle();
    expect(stream).toMatchObject({ isLoading: true, next: 1 });
    return { old, follower, stream };
  }

  test("retention deletes the segment, and the reader learns that its entries are gone", async () => {
    const { old, follower, stream } = await beginLoad();
    await old.log.dropBefore(present(old.log.index.segments[1], "a segment"));
    await old.run([follower]);
    expect(stream).toMatchObject({ isGone: true, crcs: [] });
  });

  test("the slot is truncated, and the reader gets the new entries", async () => {
    const { old, follower, stream } = await beginLoad();
    old.log.writer.cutBehind(stream.log, present(old.log.reader.positionAt(stream.log, 5), "a position"));
    old.fill(MIB, evenly(1));
    const expected = old.readCrcs(stream.log);
    await old.run([follower]);
    expect(stream.crcs).toEqual(expected);
  });

  test("the log stops, and the wait ends without the disk", async () => {
    const { old, stream } = await beginLoad();
    stream.isBlocked = true;
    await old.log.stop();
    await old.clock.advanceAsync(0);
    expect(stream.isLoading).toBe(false);
    await old.clock.advanceAsync(2);
    expect(old.clock.pendingCount).toBe(0);
  });

  test("the read fails, and a blocking read replaces it", async () => {
    const old = new OldLog().fill(2 * MIB, evenly(4));
    old.files.beforeBackgroundRead = () => Promise.reject(new Error("EMFILE"));
    const follower = new LogFollower(old.log);
    await old.run([follower]);
    for (const { log, crcs } of follower.streams) expect(crcs).toEqual(old.readCrcs(log));
  });
});

test.each<[string, (old: OldLog, file: { bytes: Buffer; sizeBytes: number }) => unknown]>([
  ["a damaged body", (_, { bytes }) => bytes.fill(0, 100_000, 100_010)],
  ["a damaged header", (_, { bytes }) => bytes.fill(0x7f, 100_000, 110_000)],
  ["a truncated file", (_, file) => Object.assign(file, { sizeBytes: 100_000 })],
  ["an I/O error", (old) => Object.assign(old.files, { failReadWith: "EIO" })],
])("%s is reported as damage to a reader that waits", async (_, damage) => {
  const old = new OldLog().fill(2 * MIB, evenly(1));
  const { log } = old;
  const slot = log.slot(tableId(1), 0, REPLICA);
  const reported: unknown[] = [];
  log.reader.onDamage = (error) => reported.push(error.code);
  damage(old, present(old.files.files.get(log.index.segments[0]?.path ?? ""), "a file"));
  const span = { from: 1, to: slot.index, wait: { reader: old, onLoading: () => {} } };
  log.reader.read(slot, span, () => true);
  await old.clock.advanceAsync(10);
  expect(() => log.reader.read(slot, span, () => true)).toThrow(/\.log: no valid record at offset \d+/);
  expect(reported).toEqual(["BinlogCorrupt"]);
});

test.each(seeds({ first: 1, count: 8 }))("followers get what a blocking read gets, seed %i", async (seed) => {
  const prng = new Prng(seed);
  const pick = <Choice>(...choices: Choice[]) => choices[prng.nextBelow(choices.length)] as Choice;
  const old = new OldLog({ segmentBytes: pick(20_000, MIB, 4 * MIB), tailBytes: pick(0, MIB) });
  old.files.beforeBackgroundRead = async () => {
    await delay(old.clock, prng.nextBelow(60));
    if (prng.nextBelow(30) === 0) throw new Error("EMFILE");
  };
  testMemory.tryMakeRoom = () => prng.nextBelow(3) > 0;
  const slotCount = pick(1, 5, 100);
  const draw = () => ({
    table: pick(1, 1, 2),
    slot: prng.nextBelow(1 + prng.nextBelow(slotCount)),
    sizeBytes: prng.nextBelow(prng.nextBelow(200) === 0 ? MIB : pick(10, 100, 1000, 20_000)),
  });
  for (let round = 0; round < 4; round++) {
    old.fill(2 * MIB, draw);
    const slot = pick(...[...old.log.index.slots()].filter(({ index }) => index > 0));
    const position = old.log.reader.positionAt(slot, 1 + prng.nextBelow(slot.index));
    old.log.writer.cutBehind(slot, present(position, "a position"));
    old.log.writer.endTurn();
  }
  const followers = Array.from({ length: pick(1, 2, 5) }, () => {
    const order = pick("opening" as const, "rotation" as const, "random" as const);
    const from = ({ index }: SlotLog) => 1 + prng.nextBelow(pick(1, index));
    return new LogFollower(old.log, { order, from, bytesPerMs: pick(5000, 1e6), messageBytes: pick(1, 5000, MIB) });
  });
  const streams = followers.flatMap((follower) => follower.streams);
  for (let round = 0; round < 4; round++) {
    for (const stream of streams) stream.isBlocked = prng.nextBelow(5) === 0;
    for (const follower of followers) follower.tick(100);
    await old.clock.advanceAsync(prng.nextBelow(2 * STALL_MS));
    old.fill(100_000, draw);
  }
  for (const stream of streams) stream.isBlocked = false;
  await old.run(followers);
  // Stopping the log drops its read window, so the blocking read below gets every entry from the files.
  await old.log.stop();
  for (const { log, crcs } of streams) expect(crcs).toEqual(old.readCrcs(log, log.index + 1 - crcs.length));
});
