import { expect, test } from "vitest";
import { LogTrimmer } from "../../../node/shard/log-trimmer.ts";
import { appendSet, REPLICA, TABLE, TestLog } from "../../support/storage/test-log.ts";

const WIDE = { followerBytes: 1e9, copyBytes: 1e9, pinnedBytes: 1e9, archiveBytes: 1e9, archiveIndexBytes: 1e9 };

test("the trimmer flushes a slot that pins old segments, and retries after a failed flush", async () => {
  const machine = new TestLog();
  const log = machine.open({ segmentBytes: 400 });
  for (let i = 0; i < 20; i++) {
    appendSet(log, i === 0 ? 1 : 0, i);
    log.writer.endTurn();
  }
  const durable = new Map([
    [0, 19],
    [1, 0],
  ]);
  const flushed: number[] = [];
  const logTrimmer = new LogTrimmer(
    { ...WIDE, copyBytes: 0, pinnedBytes: 1000 },
    {
      log,
      clock: machine.clock,
      slots: () =>
        [0, 1].map((slot) => ({
          log: log.slot(TABLE, slot, REPLICA),
          durableIndex: durable.get(slot) ?? 0,
          followersNeedFrom: Number.POSITIVE_INFINITY,
          copiesNeedFrom: Number.POSITIVE_INFINITY,
        })),
      flush: async ({ slot }) => {
        flushed.push(slot);
        if (flushed.length === 1) throw new Error("full");
        durable.set(slot, 1);
      },
      fatal: (error) => {
        throw error;
      },
    },
  );
  const count = log.index.segments.length;
  logTrimmer.start();
  await machine.clock.advanceAsync(1500);
  expect(flushed).toEqual([1]);
  expect(log.index.segments.length).toBe(count);
  await machine.clock.advanceAsync(2000);
  expect(flushed).toEqual([1, 1]);
  expect(log.index.segments.length).toBe(1);
  expect(logTrimmer.droppedCount).toBe(count - 1);
  await logTrimmer.stop();
  expect(machine.clock.pendingCount).toBe(0);
});

test.each([
  ["does not flush early while the disk has room", 1e6, []],
  ["flushes early when the unflushed log would fill the disk", 1000, [0]],
  ["leaves the flushes to the flusher on a full disk", 0, []],
])("the trimmer %s", async (_, roomBytes, expected) => {
  const machine = new TestLog();
  const log = machine.open({ segmentBytes: 400 });
  for (let i = 0; i < 20; i++) {
    appendSet(log, 0, i);
    log.writer.endTurn();
  }
  const none = { followersNeedFrom: Number.POSITIVE_INFINITY, copiesNeedFrom: Number.POSITIVE_INFINITY };
  const flushed: number[] = [];
  const logTrimmer = new LogTrimmer(WIDE, {
    log,
    clock: machine.clock,
    slots: () => [{ log: log.slot(TABLE, 0, REPLICA), durableIndex: 0, ...none }],
    flush: async ({ slot }) => void flushed.push(slot),
    roomBytes: () => roomBytes,
    fatal: (error) => expect.fail(String(error)),
  });
  await logTrimmer.trim();
  expect(flushed).toEqual(expected);
});

test("the log for the archiver takes up to a quarter of the space, and gives way as the data fill the disk", async () => {
  const machine = new TestLog();
  const log = machine.open({ segmentBytes: 400 });
  let spaceBytes = 40_000;
  const none = { followersNeedFrom: Number.POSITIVE_INFINITY, copiesNeedFrom: Number.POSITIVE_INFINITY };
  const slot = log.slot(TABLE, 0, REPLICA);
  const logTrimmer = new LogTrimmer(
    { ...WIDE, followerBytes: 1000 },
    {
      log,
      clock: machine.clock,
      slots: () => [{ log: slot, durableIndex: slot.index, archiveNeedsFrom: 1, ...none }],
      flush: async () => {},
      roomBytes: () => Math.max(0, spaceBytes - log.sizeBytes()),
      fatal: (error) => expect.fail(String(error)),
    },
  );
  for (let i = 0; i < 300; i++) {
    appendSet(log, 0, i);
    log.writer.endTurn();
  }
  for (; spaceBytes >= 4000; spaceBytes -= 4000) {
    await logTrimmer.trim();
    const [oldest] = log.index.segments;
    expect(log.sizeBytes()).toBeLessThanOrEqual(spaceBytes / 4);
    expect(log.sizeBytes()).toBeGreaterThan(spaceBytes / 4 - 2 * (oldest?.sizeBytes ?? 0));
    expect(logTrimmer.archiveLogBytes).toBe(log.sizeBytes() - (log.index.segments.at(-1)?.sizeBytes ?? 0));
  }
});
