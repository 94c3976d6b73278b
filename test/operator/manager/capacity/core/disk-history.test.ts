import * as fc from "fast-check";
import { expect, test } from "vitest";
import { DiskHistory, type DiskSample } from "../../../../../operator/manager/capacity/core/disk-history.ts";
import { Trend } from "../../../../../operator/manager/capacity/core/trend.ts";
import { budget } from "../../../../support/random-budget.ts";

const GB = 1e9;
const [MINUTE, HOUR, DAY] = [60, 3600, 86_400];
const STEP = 5;

type Curve = (second: number) => number;

interface Story {
  readonly seconds: number;
  /** The growth of the tables over time, in bytes. It also counts towards the disk's usage. */
  readonly data?: Curve;
  /** Other bytes on the disk. */
  readonly extra?: Curve;
  readonly over?: (second: number) => Partial<DiskSample>;
}

/** Simulates a 100 GB disk that starts half full, and passes the forecast after each step to `each`. */
function play({ seconds, data = () => 0, extra = () => 0, over }: Story, each?: (fullInSeconds?: number) => void) {
  const [history, tables] = [new DiskHistory(), new Trend()];
  let roomBytes = 0;
  for (let second = 0; second <= seconds; second += STEP) {
    const sample = { atMs: second * 1000, startId: "a", sizeBytes: 100 * GB, isCopying: false, ...over?.(second) };
    roomBytes = sample.sizeBytes - 50 * GB - data(second) - extra(second);
    history.record({ ...sample, availableBytes: roomBytes });
    if (second > 0) tables.add(Math.max(0, data(second) - data(second - STEP)), STEP * 1000);
    each?.(history.forecast(roomBytes, tables.slopes())?.fullInSeconds);
  }
  return history.forecast(roomBytes, tables.slopes());
}

const ramp = (from: number, seconds: number, bytes: number): Curve => {
  return (second) => bytes * Math.min(1, Math.max(0, (second - from) / seconds));
};
const perDay = (bytes: number): Curve => {
  return (second) => (bytes * second) / DAY;
};
/** A compaction writes 3 GB for four minutes of every twenty, and then deletes its inputs. */
const compactions: Curve = (second) => (second % 1200 < 240 ? ramp(0, 240, 3 * GB)(second % 1200) : 0);

test.each<[string, Story, number]>([
  ["a fast fill, after a minute", { seconds: MINUTE, data: (second) => second * 1e8 }, 440],
  ["a fast fill after a quiet day", { seconds: DAY + MINUTE, data: ramp(DAY, 500, 50 * GB) }, 440],
  ["slow growth, after six hours", { seconds: 6 * HOUR, data: perDay(GB) }, 49.75 * DAY],
  ["slow growth under compactions", { seconds: DAY + 600, data: perDay(GB), extra: compactions }, 49 * DAY],
  ["slow growth with one jump", { seconds: DAY, data: perDay(GB), extra: ramp(9 * HOUR, 60, 9 * GB) }, 40 * DAY],
  ["growth since a FLUSHALL", { seconds: DAY, data: perDay(20 * GB), extra: ramp(9 * HOUR, 60, -30 * GB) }, 3 * DAY],
  ["another program's files", { seconds: HOUR, extra: (second) => (second * 5 * GB) / HOUR }, 9 * HOUR],
  ["a nightly batch", { seconds: 6 * DAY + HOUR, data: (second) => Math.floor(second / DAY) * GB }, 44 * DAY],
  [
    "growth across a resize, a restart and a long copy",
    {
      seconds: 12 * HOUR,
      data: perDay(4 * GB),
      extra: ramp(5 * HOUR, 3 * HOUR, 30 * GB),
      over: (second) => ({
        sizeBytes: second < HOUR ? 100 * GB : 150 * GB,
        startId: second < 2 * HOUR ? "a" : "b",
        isCopying: second >= 5 * HOUR && second <= 8 * HOUR,
      }),
    },
    17 * DAY,
  ],
])("the disk history forecasts the time until full for %s", (_, story, seconds) => {
  expect((play(story)?.fullInSeconds ?? 0) / seconds).toBeCloseTo(1, 1);
});

test.each<[string, Story]>([
  ["an idle disk", { seconds: 7 * HOUR }],
  ["compactions", { seconds: 7 * HOUR, extra: compactions }],
  ["the first 55 s", { seconds: 55, data: (second) => second * 1e8 }],
  ["slow growth before six hours", { seconds: 5 * HOUR, data: perDay(GB) }],
  ["a burst of writes that is small for the disk", { seconds: HOUR, data: ramp(600, 120, GB) }],
  [
    "growth during a long replica copy",
    {
      seconds: 8 * HOUR,
      extra: ramp(HOUR, 5 * HOUR, 40 * GB),
      over: (at) => ({ isCopying: at >= HOUR && at <= 6 * HOUR }),
    },
  ],
  [
    "a node that keeps restarting",
    { seconds: HOUR, data: (second) => second * 1e7, over: (second) => ({ startId: `${second}` }) },
  ],
])("the disk history makes no forecast from %s", (_, story) => {
  const forecasts = new Set<number | undefined>();
  play(story, (seconds) => forecasts.add(seconds));
  expect([...forecasts]).toEqual([undefined]);
});

test("the disk-full forecast clears within 25 s after a burst of writes ends, and within 5 s after a FLUSHALL", () => {
  const data = ramp(0, 120, 12 * GB);
  expect(play({ seconds: 120, data })).toBeDefined();
  expect(play({ seconds: 145, data })).toBeUndefined();
  expect(play({ seconds: 125, data, extra: ramp(120, 5, -12 * GB) })).toBeUndefined();
});

test("a disk whose usage jumps every 30 s has an uninterrupted forecast after the first minute", () => {
  const data: Curve = (second) => second * 5e7;
  const forecasts: (number | undefined)[] = [];
  // Written data reaches the disk only every 30 s.
  play({ seconds: 600, data, extra: (second) => -data(second % 30) }, (seconds) => forecasts.push(seconds));
  const errors = forecasts.map((seconds = 0, i) => Math.abs(seconds / (1000 - i * STEP) - 1)).slice(MINUTE / STEP);
  expect(Math.max(...errors)).toBeLessThan(0.8);
});

test.each([
  [10 * MINUTE, 10 * GB],
  [2 * HOUR, 10 * GB],
])(
  "the disk forecast reacts within 70 s when steady writes stop or slow down: after %i s of writes",
  (seconds, bytes) => {
    const fill = ramp(0, seconds, bytes);
    const slow: Curve = (second) => fill(second) + ramp(seconds, seconds, bytes / 4)(second);
    const rate = (data: Curve, after: number) => play({ seconds: seconds + after, data })?.bytesPerDay ?? 0;
    const perDayBefore = (bytes * DAY) / seconds;
    expect(rate(fill, 0) / perDayBefore).toBeCloseTo(1);
    for (const after of [70, 100, 200, 900]) {
      expect(rate(fill, after)).toBe(0);
      expect(rate(slow, after) / perDayBefore).toBeLessThan(0.3);
    }
  },
);

test("the disk forecast persists between the runs of a batch job that writes every five minutes", () => {
  const data: Curve = (second) => Math.floor(second / 300) * 0.5 * GB;
  const forecasts: (number | undefined)[] = [];
  play({ seconds: 2 * HOUR, data }, (seconds) => forecasts.push(seconds));
  expect(forecasts.slice(HOUR / STEP)).not.toContain(undefined);
});

test("periodic spikes and a single jump in disk usage do not double the estimated growth rate", async () => {
  const story = fc.record({
    bytesPerDay: fc.integer({ min: GB, max: 10 * GB }),
    jump: fc.record({ at: fc.nat(6 * HOUR), bytes: fc.integer({ min: -20 * GB, max: 20 * GB }) }),
    peak: fc.record({ every: fc.integer({ min: 120, max: 600 }), bytes: fc.nat(5 * GB) }),
  });
  await fc.assert(
    fc.property(story, ({ bytesPerDay, jump, peak }) => {
      const peaks: Curve = (second) => (second % peak.every < peak.every / 2 ? peak.bytes : 0);
      const extra: Curve = (second) => peaks(second) + ramp(jump.at, 1, jump.bytes)(second);
      const forecast = play({ seconds: 7 * HOUR, data: perDay(bytesPerDay), extra });
      expect(forecast?.bytesPerDay ?? 0).toBeLessThan(2 * bytesPerDay);
    }),
    { numRuns: budget(15) },
  );
});
