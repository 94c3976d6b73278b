import * as fc from "fast-check";
import { expect, test } from "vitest";
import { parseSchedule } from "../../../../node/base/time/cron-schedule.ts";
import { budget } from "../../../support/random-budget.ts";

/** The time from which the schedules are evaluated. It is a Thursday. */
const START_MS = Date.parse("2026-01-01T00:00:00Z");

function nextTwo(expression: string): string {
  const schedule = parseSchedule(expression);
  const first = schedule(START_MS);
  return [first, schedule(first)].map((timeMs) => new Date(timeMs).toISOString().slice(5, 16)).join(" ");
}

test.each([
  ["0 0/6 * * *", "01-01T06:00 01-01T12:00"],
  ["50/20 23/1 * * *", "01-01T23:50 01-02T23:50"],
  ["*/90 */30 * * *", "01-02T00:00 01-03T00:00"],
  ["?/30 ? ? ? ?", "01-01T00:30 01-01T01:00"],
  [" 1,,2,\t0 * * * ", "01-01T00:01 01-01T00:02"],
  ["0 0 1 Feb/3 ?", "02-01T00:00 05-01T00:00"],
  ["0 0 ? * wed/2", "01-02T00:00 01-07T00:00"],
  // Sunday is day 0, not day 7, so a step of 6 from Monday does not include it.
  ["0 0 * * 1/6", "01-05T00:00 01-12T00:00"],
  // If the day of month or the day of week is a star, a day must match both fields. Otherwise it must match either.
  ["0 0 */1 * MON", "01-05T00:00 01-12T00:00"],
  ["0 0 */10 * MON", "01-05T00:00 01-11T00:00"],
  ["0 0 1-31 * MON", "01-02T00:00 01-03T00:00"],
  ["@midnight", "01-02T00:00 01-03T00:00"],
  ["@weekly", "01-04T00:00 01-11T00:00"],
  ["@annually", "01-01T00:00 01-01T00:00"],
  // A Kubernetes CronJob rejects these expressions, but release 0.3.0 accepts them.
  ["0 0 L * *", "01-31T00:00 02-28T00:00"],
  ["0 0 * * SAT-SUN", "01-03T00:00 01-04T00:00"],
  ["0 0 * * 7", "01-04T00:00 01-11T00:00"],
  ["0 0 * * 1#2", "01-12T00:00 02-09T00:00"],
])("the next two runs of the schedule %j are %s", (expression, times) => {
  expect(nextTwo(expression)).toBe(times);
});

test.each([
  ["@every 6h", /@every.*\*\/6/],
  ["CRON_TZ=Europe/Rome 0 3 * * *", /time zone.*UTC/],
  ["0 24/6 * * *", /the hour 24\/6 must start at 0 to 23/],
  ["*/0 * * * *", /step of at least 1/],
  ["61 * * * *", /minute/],
])("parseSchedule rejects an invalid schedule and gives the reason: %j", (expression, cause) => {
  expect(() => parseSchedule(expression)).toThrow(cause);
});

test("a schedule with step values for hour, day and weekday runs next at the earliest matching time", async () => {
  const stepped = (min: number, max: number) => fc.tuple(fc.integer({ min, max }), fc.integer({ min: 1, max: 40 }));
  const matches = (value: number, [first, step]: [number, number]) => value >= first && (value - first) % step === 0;
  const hours = fc.integer({ min: 0, max: 20_000 });
  await fc.assert(
    fc.property(stepped(0, 23), stepped(1, 31), stepped(0, 6), hours, (hour, day, weekday, offset) => {
      const fromMs = START_MS + offset * 3_600_000;
      const time = new Date(fromMs);
      do time.setUTCHours(time.getUTCHours() + 1);
      while (
        !(matches(time.getUTCHours(), hour) && (matches(time.getUTCDate(), day) || matches(time.getUTCDay(), weekday)))
      );
      const schedule = parseSchedule(`0 ${hour.join("/")} ${day.join("/")} * ${weekday.join("/")}`);
      expect(new Date(schedule(fromMs))).toEqual(time);
    }),
    { numRuns: budget(300) },
  );
});
