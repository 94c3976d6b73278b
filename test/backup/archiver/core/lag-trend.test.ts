import { expect, test } from "vitest";
import { LagTrend } from "../../../../backup/archiver/core/lag-trend.ts";

/** Feeds two minutes of lag samples to a `LagTrend`, and returns the seconds at which it reports falling behind. */
function findAlarms(lagSeconds: (second: number) => number): number[] {
  const trend = new LagTrend();
  return Array.from({ length: 120 }, (_, second) => second).filter((second) => {
    trend.note(1000 * second, 1000 * lagSeconds(second));
    return trend.isFallingBehind;
  });
}

test("a shrinking archive lag raises no alarm, even after a sudden increase", () => {
  expect(findAlarms((second) => 3600 - second)).toEqual([]);
  expect(findAlarms((second) => (second < 35 ? 500 : 3600) - second)).toEqual([]);
});

test("a large archive lag that grows or stays constant raises an alarm until it shrinks", () => {
  const span = (alarms: number[]) => [alarms[0], alarms.at(-1)];
  expect(span(findAlarms((second) => second))).toEqual([50, 119]);
  expect(span(findAlarms((second) => (second < 45 ? 60 : 0)))).toEqual([20, 44]);
  expect(span(findAlarms((second) => Math.min(100 + second, 220 - second)))).toEqual([20, 69]);
});
