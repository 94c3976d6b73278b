import { randomBytes } from "node:crypto";
import { expect, test } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { crc32 } from "../../../node/base/bytes/crc32.ts";
import { nextTurn } from "../../../node/base/clock.ts";
import type { Binlog } from "../../../node/binlog/binlog.ts";
import { appendSet, REPLICA, TABLE, TestLog } from "../../support/storage/test-log.ts";

const VALUES = [randomBytes(7_000_000), randomBytes(7_000_000)];

/** Returns a reopened log of two slots with one large entry each. The entries are on disk, but not in memory. */
function reopened(machine = new TestLog()): Binlog {
  const log = machine.open();
  for (const [slot, value] of VALUES.entries()) appendSet(log, slot, value);
  log.writer.endTurn();
  return machine.open();
}

async function firstBody(log: Binlog, slot: number): Promise<Buffer> {
  let body: Buffer | undefined;
  while (body === undefined) {
    const loads: Promise<void>[] = [];
    log.reader.read(
      log.slot(TABLE, slot, REPLICA),
      { from: 1, to: 1, wait: { reader: loads, onLoading: (loaded) => loads.push(loaded) } },
      (entry) => {
        body = entry.buf.subarray(entry.start, entry.end);
        return true;
      },
    );
    await loads[0];
  }
  return body;
}

test("a large entry is read over several ticks, and concurrent readers share one buffer", async () => {
  const log = reopened();
  const bodies: Buffer[] = [];
  void Promise.all([0, 1, 0].map((slot) => firstBody(log, slot))).then((all) => bodies.push(...all));
  let turnCount = 0;
  for (; bodies.length === 0; turnCount++) await nextTurn();
  expect(turnCount).toBeGreaterThanOrEqual(7);
  expect(VALUES.map((value, slot) => bodies[slot]?.subarray(-value.length).equals(value))).toEqual([true, true]);
  expect(bodies[0]?.buffer === bodies[2]?.buffer).toBe(true);
});

test("a follower reads a large entry that it has just appended from the same buffer, without copying", async () => {
  const body = await firstBody(reopened(), 0);
  const machine = new TestLog();
  const follower = machine.open();
  follower.writer.appendBody(follower.slot(TABLE, 0, REPLICA), body);
  follower.writer.endTurn();
  expect((await firstBody(follower, 0)).buffer === body.buffer).toBe(true);
  expect((await firstBody(machine.open(), 0)).equals(body)).toBe(true);
});

test("reading a corrupt large entry fails with the file name and offset", async () => {
  const machine = new TestLog();
  const log = reopened(machine);
  machine.files.files.get(log.index.segments[0]?.path ?? "")?.bytes.fill(0, 5_000_000, 5_000_100);
  await expect(firstBody(log, 0)).rejects.toThrow(/\.log: no valid record at offset \d+/);
});

test("a leader serves a large entry that it has just written from memory, without reading the file", () => {
  const machine = new TestLog();
  const log = machine.open();
  const value = randomBytes(1_000_000);
  const slot = log.slot(TABLE, 0, REPLICA);
  slot.leadTerm = 1;
  const stamp = { nowMs: 1, seed: 0, level: 1 };
  log.writer.appendPrepared(slot, stamp, log.writer.prepare([Argv.of("SET", "k", value)]));
  log.writer.endTurn();
  const bodies: Buffer[] = [];
  const onLoading = () => expect.unreachable("the body was read from the file");
  log.reader.read(
    slot,
    { from: 1, to: 1, wait: { reader: {}, onLoading } },
    ({ buf, start, end }) => bodies.push(buf.subarray(start, end)) > 0,
  );
  expect(bodies.map((body) => crc32(body, 0, body.length))).toEqual([slot.crc]);
});
