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

test("fast reads stay synchronous, slow ones go to the pool, and come back only when clearly fast", () => {
  const fast = after(FIRST_READ_MODE, 6, 1000);
  expect(fast.isAsynchronous).toBe(false);
  const slow = after(fast, 1000, 10);
  expect(slow.isAsynchronous).toBe(true);
  expect(after(slow, 150, 1000).isAsynchronous).toBe(true);
  expect(after(FIRST_READ_MODE, 150, 1000).isAsynchronous).toBe(false);
  expect(after(slow, 20, 100).isAsynchronous).toBe(false);
});

test("three reads that took very long change nothing", () => {
  expect(after(after(FIRST_READ_MODE, 6, 100), 50_000, 3).isAsynchronous).toBe(false);
});

test("reads that only queue behind those of the pool come back, and those of a slow disk do not", () => {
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
])("with reads of $latencyUs µs, only a busy thread makes larger jobs", ({ latencyUs, idle, busy }) => {
  const mode = after(FIRST_READ_MODE, latencyUs, 1000);
  expect([keysPerPoolRead(mode, 30), keysPerPoolRead(mode, 510)]).toEqual([idle, busy]);
});

test("reads of 30 µs overlap only if they are of pages or large values", () => {
  const read = (sizeBytes: number) =>
    Array.from({ length: 100 }).reduce<ReadMode>((mode) => nextReadMode(mode, 30, { sizeBytes }), FIRST_READ_MODE);
  expect([500, 3000].map(read).map(shouldOverlap)).toEqual([false, true]);
});
