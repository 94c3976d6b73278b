import { expect, test } from "vitest";
import { Progress, type ProgressSample } from "../../../../operator/redis/writer/progress.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

/** Returns a function that advances the clock by one second, applies `change` to the sample, and returns the status line. */
function watch(first: ProgressSample): (change: Partial<ProgressSample>) => string {
  const clock = new VirtualClock();
  let [sample, line] = [first, ""];
  const status = (text: string) => {
    line = text;
  };
  new Progress(clock, () => sample).show({ line: () => {}, status });
  return (change) => {
    sample = { ...sample, ...change };
    clock.advance(1000);
    return line;
  };
}

test("the progress line computes its rate and time left only from the work that it has seen in the current phase", () => {
  const after = watch({ phase: "copying", unit: "keys", done: 100_000, total: 1_000_000, bytes: 0 });
  expect(after({ done: 102_000, bytes: 2_500_000 })).toBe(
    "copying: 102,000 of 1,000,000 keys (10 %), 2,000 keys/s, 2.4 MiB/s, 7 min left",
  );
  expect(after({ phase: "checking", done: 0 })).toBe("checking: 0 of 1,000,000 keys (0 %)");
  expect(after({ done: 100 })).toMatch(/, 100 keys\/s, 2 h 47 min left$/);
});

test("progress without a total shows no estimate of the time left", () => {
  expect(watch({ phase: "copying", unit: "keys", done: 0, total: 0 })({ done: 10 })).toBe(
    "copying: 10 keys, 10 keys/s",
  );
});

test("a progress line shows details, such as the slot count, between the byte count and the rate", () => {
  const after = watch({ phase: "restoring", unit: "bytes", done: 0, total: 1000, details: ["1 of 4 slots"] });
  expect(after({ done: 250 })).toBe("restoring: 250 B of 1 KiB (25 %), 1 of 4 slots, 250 B/s, 3 s left");
});
