/**
 * The arithmetic of comparing clocks. Pure.
 * A *skew* is a wall clock minus this node's monotonic clock. It stays the same while time passes, and changes when that
 * wall clock is set.
 */

import { assert } from "../../base/assert.ts";
import { canDecide, MAX_CLOCK_OFFSET_MS } from "../../meta/reports/clock-report.ts";

/** A clock reading with a longer round trip is discarded, because one of the two nodes or their link has stalled. */
const MAX_ROUND_TRIP_MS = 1000;

/**
 * A peer's wall clock time (`wallMs`) from a heartbeat reply.
 * The peer read it between `sentMs` and `receivedMs` on this node's monotonic clock.
 */
export interface ClockReading {
  readonly wallMs: number;
  readonly sentMs: number;
  readonly receivedMs: number;
}

/**
 * Updates the estimate `knownMs` of a peer's skew, which is the peer's wall clock minus this node's monotonic clock.
 * A reading only confines the skew to an interval as wide as the round trip.
 * The estimate moves just enough to lie in that interval, so a slow reply does not spoil a good estimate.
 * Returns undefined if the round trip was too long.
 */
export function refineSkew(knownMs: number | undefined, reading: ClockReading): number | undefined {
  const { wallMs, sentMs, receivedMs } = reading;
  assert(sentMs <= receivedMs, "a reply comes after its request");
  if (receivedMs - sentMs > MAX_ROUND_TRIP_MS) return undefined;
  const [leastMs, mostMs] = [wallMs - receivedMs, wallMs - sentMs];
  return knownMs === undefined ? (leastMs + mostMs) / 2 : Math.min(Math.max(knownMs, leastMs), mostMs);
}

export interface ClockMedian {
  readonly skewMs: number;
  /** There are at least three machines, and more than half of them are near the median. */
  readonly hasMajority: boolean;
}

/**
 * Returns the median of the machines' clocks, and whether a majority is close to it.
 * With an even count, the two middle values are averaged.
 * @param skews each machine's wall clock minus this node's monotonic clock.
 * @param unknownCount the number of nodes with unknown clocks. Each counts as a machine that disagrees.
 */
export function findMedian(skews: readonly number[], unknownCount: number): ClockMedian {
  assert(skews.length > 0, "a node knows its own clock");
  const sorted = skews.toSorted((a, b) => a - b);
  const skewMs = ((sorted[(sorted.length - 1) >> 1] as number) + (sorted[sorted.length >> 1] as number)) / 2;
  const nearCount = sorted.filter((one) => Math.abs(one - skewMs) <= MAX_CLOCK_OFFSET_MS).length;
  return { skewMs, hasMajority: canDecide(sorted.length) && 2 * nearCount > sorted.length + unknownCount };
}
