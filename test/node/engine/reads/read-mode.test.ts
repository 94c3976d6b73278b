import { expect, test } from "vitest";
import {
  FIRST_READ_MODE,
  keysPerPoolRead,
  nextReadMode,
  type ReadMode,
  shouldOverlap,
} from "../../../../node/engine/reads/read-mode.ts";

function after(mode: ReadMode, sampleUs: number, count: number): ReadMode {
  let next = mode;
  for (let i = 0; i < count; i++) next = nextReadMode(next, sampleUs);
  return next;
}

test("reads move to the thread pool when they get slow, and move back only when they are clearly fast again", () => {
  const fast = after(FIRST_READ_MODE, 6, 1000);
  expect(fast.isAsynchronous).toBe(false);
  const slow = after(fast, 1000, 10);
  expect(slow.isAsynchronous).toBe(true);
  expect(after(slow, 150, 1000).isAsynchronous).toBe(true);
  expect(after(FIRST_READ_MODE, 150, 1000).isAsynchronous).toBe(false);
  expect(after(slow, 20, 100).isAsynchronous).toBe(false);
});

test("a descheduled thread does not move reads to the thread pool, but a second read of 50 ms does", () => {
  const fast = after(FIRST_READ_MODE, 6, 100);
  expect(after(fast, 15_000, 3).isAsynchronous).toBe(false);
  const once = after(fast, 50_000, 1);
  expect(once.isAsynchronous).toBe(false);
  expect(after(after(once, 6, 10), 50_000, 1).isAsynchronous).toBe(true);
});

test("reads return to the main thread if their latency comes from a busy pool, but not if the disk is remote", () => {
  const beside = (sampleUs: number) =>
    Array.from({ length: 200 }).reduce<ReadMode>(
      (mode) => nextReadMode(mode, sampleUs, { isPoolBusy: true }),
      after(FIRST_READ_MODE, 1000, 10),
    );
  expect([beside(300), beside(1000)].map(({ isAsynchronous }) => isAsynchronous)).toEqual([false, true]);
});

test.each([
  { latencyUs: 100, idle: 6, busy: 15 },
  { latencyUs: 300, idle: 1, busy: 5 },
  { latencyUs: 1000, idle: 1, busy: 1 },
])(
  "a busy main thread puts more keys into each pool job, unless reads are very slow: $latencyUs µs per read",
  ({ latencyUs, idle, busy }) => {
    const mode = after(FIRST_READ_MODE, latencyUs, 1000);
    expect([keysPerPoolRead(mode, 30), keysPerPoolRead(mode, 510)]).toEqual([idle, busy]);
  },
);

test("reads that take 30 µs run in parallel only if the values are large", () => {
  const read = (sizeBytes: number) =>
    Array.from({ length: 100 }).reduce<ReadMode>((mode) => nextReadMode(mode, 30, { sizeBytes }), FIRST_READ_MODE);
  expect([500, 3000].map(read).map(shouldOverlap)).toEqual([false, true]);
});
