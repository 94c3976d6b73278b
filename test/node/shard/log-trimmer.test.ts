import { expect, test } from "vitest";
import { LogTrimmer } from "../../../node/shard/log-trimmer.ts";
import { appendSet, REPLICA, TABLE, TestLog } from "../../support/storage/test-log.ts";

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
    { followerBytes: 1e9, copyBytes: 0, pinnedBytes: 1000 },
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
  const logTrimmer = new LogTrimmer(
    { followerBytes: 1e9, copyBytes: 1e9, pinnedBytes: 1e9 },
    {
      log,
      clock: machine.clock,
      slots: () => [{ log: log.slot(TABLE, 0, REPLICA), durableIndex: 0, ...none }],
      flush: async ({ slot }) => void flushed.push(slot),
      roomBytes: () => roomBytes,
      fatal: (error) => expect.fail(String(error)),
    },
  );
  await logTrimmer.trim();
  expect(flushed).toEqual(expected);
});
