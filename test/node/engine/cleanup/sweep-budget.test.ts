import { expect, test } from "vitest";
import { chooseReadAhead, SweepBudget } from "../../../../node/engine/cleanup/sweep-budget.ts";

test.each([
  { step: "of live records", readCount: 1024, readBytes: 100_000, expiredCount: 0, tookMs: 1, nextMs: 32 },
  { step: "of large records", readCount: 512, readBytes: 1024 * 768, expiredCount: 0, tookMs: 1, nextMs: 32 },
  { step: "with expired records", readCount: 1024, readBytes: 100_000, expiredCount: 128, tookMs: 1, nextMs: 16 },
  { step: "that finds nothing", readCount: 0, readBytes: 0, expiredCount: 0, tookMs: 1, nextMs: 4 },
  { step: "on a remote disk", readCount: 1024, readBytes: 100_000, expiredCount: 1024, tookMs: 50, nextMs: 100 },
  { step: "that is paid", readCount: 1024, readBytes: 0, expiredCount: 0, isPaid: true, tookMs: 30, nextMs: 32 },
])("a step $step is followed by the next $nextMs ms after its start", ({ tookMs, nextMs, ...step }) => {
  const budget = new SweepBudget(0);
  budget.charge(step, 0, tookMs);
  expect([budget.hasRoom(nextMs - 1), budget.hasRoom(nextMs)]).toEqual([false, true]);
});

test("read-ahead shrinks with the slot and with the number of sweeps, until the store's own is enough", () => {
  const kibOf = (slotMib: number, count: number) => (chooseReadAhead(slotMib * 2 ** 20, count) ?? 0) / 1024;
  expect([kibOf(100, 1), kibOf(2, 1), kibOf(0.5, 1), kibOf(100, 16), kibOf(100, 33)]).toEqual([1024, 64, 0, 64, 0]);
});
