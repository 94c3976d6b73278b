import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { delay, every, SystemClock, type Timer } from "../../../node/base/clock.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test("a timer longer than the maximum of setTimeout fires on time, unless it is cancelled", () => {
  const clock = new SystemClock();
  const longMs = 2 ** 32 + 5;
  let runCount = 0;
  clock.after(longMs, () => runCount++);
  const cancelled = clock.after(longMs, () => runCount++);
  vi.advanceTimersByTime(longMs - 1);
  expect(runCount).toBe(0);
  cancelled.cancel();
  vi.advanceTimersByTime(1);
  expect(runCount).toBe(1);
  vi.runAllTimers();
  expect(runCount).toBe(1);
});

test("every() stops repeating when its callback cancels the timer", () => {
  let runCount = 0;
  const timer: Timer = every(new SystemClock(), 10, () => ++runCount === 3 && timer.cancel());
  vi.advanceTimersByTime(29);
  expect(runCount).toBe(2);
  vi.advanceTimersByTime(100);
  expect([runCount, vi.getTimerCount()]).toEqual([3, 0]);
});

test("every() waits for an async callback to finish before it starts the next interval or stops", async () => {
  const clock = new SystemClock();
  const events: string[] = [];
  const timer = every(clock, 10, async () => {
    events.push("begun");
    await delay(clock, 100);
    events.push("ended");
  });
  await vi.advanceTimersByTimeAsync(119);
  expect(events).toEqual(["begun", "ended"]);
  await vi.advanceTimersByTimeAsync(1);
  void timer.stop().then(() => events.push("stopped"));
  await vi.advanceTimersByTimeAsync(1000);
  expect(events.slice(2)).toEqual(["begun", "ended", "stopped"]);
});
