import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { GAP_MARK_NAME, GapMark } from "../../../../node/binlog/receipts/gap-mark.ts";
import { KEEP_MS, MAX_RECEIPTS, MAX_SENDERS, ReceiptIndex } from "../../../../node/binlog/receipts/receipt-index.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { MemoryFileSystem } from "../../../support/storage/memory-file-system.ts";

function openIndex(files = new MemoryFileSystem()) {
  files.makeDirectory("/log");
  const clock = new VirtualClock();
  const index = new ReceiptIndex(clock, new GapMark("/log", files));
  const logs = [0, 1].map((slot) => ({ table: tableId(1), slot, index: 0 }));
  const log = logs[0] as (typeof logs)[0];
  const append = (ticket: { sender: number; number: number; lowest: number }, to = log) => {
    to.index++;
    index.note(to, ticket);
  };
  const pass = async (ms: number) => {
    await clock.advanceAsync(ms);
    await index.sweep();
  };
  return { files, clock, index, logs, log, append, pass, isMarked: () => files.list("/log").includes(GAP_MARK_NAME) };
}

test("an open receipt is found, unless it is older than the time for which the index claims to be complete", async () => {
  const step = fc.record({ sender: fc.nat(2), slot: fc.nat(1), openCount: fc.nat(5), pauseMs: fc.nat(KEEP_MS / 2) });
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 60, size: "max" }), async (steps) => {
      const { clock, index, logs, append, pass } = openIndex();
      const senders = [0, 1, 2].map(() => ({ number: 0, lowest: 0 }));
      const appended = [];
      for (const { sender, slot, openCount, pauseMs } of steps) {
        const [state, log] = [senders[sender] as (typeof senders)[0], logs[slot] as (typeof logs)[0]];
        state.number++;
        state.lowest = Math.max(state.lowest, state.number - openCount);
        append({ sender, ...state }, log);
        appended.push({ sender, state, number: state.number, log, at: log.index, atMs: clock.monotonicMs() });
        await pass(pauseMs);
        for (const one of appended.filter(({ number, state }) => number >= state.lowest)) {
          const found = index.find(one.log, one.sender, new Set([one.number])).get(one.number);
          if (clock.monotonicMs() - one.atMs >= index.completeMs(one.log)) continue;
          expect(found).toBe(one.at);
          expect(index.listNeeds()(one.log)).toBeLessThanOrEqual(one.at);
        }
        expect(index.completeMs(log)).toBeGreaterThanOrEqual(KEEP_MS);
      }
    }),
  );
});

describe("the index stays small", () => {
  test("while a sender gets its replies", () => {
    const { index, append } = openIndex();
    for (let number = 1; number <= 100_000; number++) append({ sender: 1, number, lowest: Math.max(1, number - 16) });
    expect(index.count).toBeLessThan(40);
  });

  test("with 10,000 connections, and forgets them when their node never returns", async () => {
    const { index, log, append, pass, isMarked } = openIndex();
    for (let number = 1; number <= 10; number++)
      for (let sender = 1; sender <= 10_000; sender++) append({ sender, number, lowest: number });
    expect(index.count).toBeLessThanOrEqual(30_000);
    await pass(0);
    await pass(KEEP_MS);
    expect([index.count, index.listNeeds()(log)]).toEqual([0, Number.POSITIVE_INFINITY]);
    expect([await index.admitTrim(false), isMarked()]).toEqual([true, false]);
  });

  test.each([
    ["senders", MAX_SENDERS, (i: number) => ({ sender: i, number: 1, lowest: 1 })],
    ["receipts of a sender that is stuck", MAX_RECEIPTS, (i: number) => ({ sender: 1, number: i, lowest: 1 })],
  ])("beyond its limit of %s, and then proves nothing about earlier writes", (_, limit, ticketOf) => {
    const { index, log, append } = openIndex();
    for (let i = 1; i <= limit; i++) append(ticketOf(i));
    expect([index.count, index.completeMs(log)]).toEqual([limit, KEEP_MS]);
    append(ticketOf(limit + 1));
    expect(index.count).toBeLessThan(limit);
    expect(index.completeMs(log)).toBe(0);
  });
});

describe("the gap mark", () => {
  test("makes a restarted node prove nothing about earlier writes, and goes away by itself", async () => {
    const { files, index, log, pass, isMarked } = openIndex();
    expect(await index.admitTrim(true)).toBe(true);
    expect(openIndex(files).index.completeMs(log)).toBe(0);
    await pass(KEEP_MS - 1);
    expect(isMarked()).toBe(true);
    await pass(1);
    expect(openIndex(files).index.completeMs(log)).toBe(KEEP_MS);
  });

  test("is set for a snapshot, which ends the proof only for its own slot", async () => {
    const { index, logs, log, isMarked } = openIndex();
    expect([await index.admitCopy(log), isMarked()]).toEqual([true, true]);
    expect(logs.map((one) => index.completeMs(one))).toEqual([0, KEEP_MS]);
  });

  test("must be durable before segments go", async () => {
    const { files, index } = openIndex();
    files.syncDirectoryInBackground = () => Promise.reject(Object.assign(new Error("failed"), { code: "EIO" }));
    expect(await index.admitTrim(true)).toBe(false);
    files.syncDirectoryInBackground = async () => {};
    expect(await index.admitTrim(false)).toBe(true);
  });
});
