import { expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { LOSS_SAMPLE_MS, LossMeter } from "../../../../node/peers/core/loss-meter.ts";

/** The TCP segments per sample of an idle link in a large cluster, of an idle link in a small cluster, and of a busy link. */
const RATES = [11, 33, 2000];
const HOUR_S = 3600;

/** A connection that loses segments at random. It records each change of the meter's verdict. */
class Path {
  readonly meter = new LossMeter();
  readonly changes: boolean[] = [];
  counters = { sentCount: 0, lostCount: 0 };
  /** The round-trip time that the meter gets, both as TCP's recent minimum and when it measures a new connection. */
  roundTripMs = 2;
  readonly #random = new Prng(1);

  run(seconds: number, segmentCount: number, lossShare: number): void {
    for (let ms = 0; ms < 1000 * seconds; ms += LOSS_SAMPLE_MS) {
      let { lostCount } = this.counters;
      for (let i = 0; i < segmentCount; i++) if (this.#random.nextFloat() < lossShare) lostCount++;
      this.counters = { sentCount: (this.counters.sentCount + segmentCount) >>> 0, lostCount };
      this.meter.take({ ...this.counters, leastRoundTripMs: this.roundTripMs });
      if (this.meter.needsRoundTrip) this.meter.noteRoundTrip(this.roundTripMs);
      const isLossy = this.meter.lossPercent !== undefined;
      if (isLossy !== (this.changes.at(-1) ?? false)) this.changes.push(isLossy);
    }
  }
}

test.each(RATES)("a loss of 20 percent is reported once, and until it ends (%i segments in an interval)", (rate) => {
  const path = new Path();
  path.run(300, rate, 0);
  path.run(rate < 20 ? 90 : 45, rate, 0.2);
  expect(path.changes).toEqual([true]);
  path.run(HOUR_S, rate, 0.2);
  expect(Math.abs((path.meter.lossPercent ?? 0) - 20)).toBeLessThan(7);
  path.run(rate < 20 ? 120 : 60, rate, 0);
  expect(path.changes).toEqual([true, false]);
});

test.each(RATES)("a loss at the threshold does not make the verdict flap (%i segments in an interval)", (rate) => {
  const path = new Path();
  path.run(HOUR_S, rate, 0.1);
  expect(path.changes).toEqual([true]);
});

test.each(RATES)("a loss of a few percent is not reported (%i segments in an interval)", (rate) => {
  const path = new Path();
  path.run(HOUR_S, rate, 0.04);
  expect(path.changes).toEqual([]);
});

test("the loss of a saturated link is not reported, because its packets queue", () => {
  const path = new Path();
  path.run(60, 33, 0);
  path.roundTripMs = 50;
  path.run(HOUR_S, 200, 0.2);
  expect(path.changes).toEqual([]);
});

test("a path that has become longer for good is not taken for a saturated one", () => {
  const path = new Path();
  path.run(60, 33, 0);
  path.roundTripMs = 300;
  path.run(60, 33, 0);
  expect(path.meter.needsRoundTrip).toBe(false);
  path.run(45, 33, 0.2);
  expect(path.changes).toEqual([true]);
});

test("a short outage is not reported, however many segments it loses", () => {
  const path = new Path();
  path.run(15, 10_000, 0.9);
  path.run(60, 33, 0);
  path.run(15, 10_000, 0.9);
  expect(path.changes).toEqual([]);
});

test("the samples of successive connections add up, and are forgotten after a minute without one", () => {
  const path = new Path();
  for (let count = 0; count < 8; count++) {
    path.meter.take(undefined);
    path.meter.noteConnection();
    path.counters = { sentCount: 0, lostCount: 0 };
    path.run(5, 33, 0.2);
  }
  expect(path.changes).toEqual([true]);
  for (let ms = 0; ms < 60_000; ms += LOSS_SAMPLE_MS) path.meter.take(undefined);
  expect(path.meter.lossPercent).toBeUndefined();
});

test("a counter that wraps around does not disturb the measurement", () => {
  const path = new Path();
  path.counters = { sentCount: 2 ** 32 - 100, lostCount: 0 };
  path.meter.take({ ...path.counters, leastRoundTripMs: 2 });
  path.run(30, 2000, 0.2);
  expect(path.changes).toEqual([true]);
});
