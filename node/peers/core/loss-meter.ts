/**
 * Decides from TCP's retransmissions whether the path to one peer loses packets (docs/decisions/0021-who-leads.md#cuts-and-lossy-links).
 * Pure. Neither a long round trip nor a slow peer causes such retransmissions.
 *
 * Invariants
 * 1. All samples have the same weight, so one burst of traffic or one short outage cannot decide the result.
 * 2. The verdict starts at LOSSY_SHARE and ends only below HEALTHY_SHARE, so that it does not flap.
 * 3. Loss does not count while packets queue on the path, because a saturated link drops packets without being faulty.
 */

import type { TcpCounters } from "../../base/network/tcp-counters.ts";

/** The interval between calls of `take`. */
export const LOSS_SAMPLE_MS = 5000;
/** A sample is extended until it has this many segments. The heartbeats of an idle link send them in 5 to 10 s. */
const MIN_SEGMENTS = 20;
const MAX_SAMPLES = 12;
const LOSSY_SHARE = 0.1;
const HEALTHY_SHARE = 0.03;
/** A round trip that exceeds the path's shortest one by this much shows a queue. */
const QUEUED_MS = 10;
const NOTHING = { sentCount: 0, lostCount: 0 };

export class LossMeter {
  /** The share of lost packets in percent while the path is lossy, and otherwise undefined. */
  lossPercent: number | undefined;
  /** Whether the last sample had loss. The caller should then measure the round trip, and call `noteRoundTrip`. */
  needsRoundTrip = false;
  /** The lost share of each recent sample, oldest first. */
  readonly #shares: number[] = [];
  #last = NOTHING;
  #open = NOTHING;
  #missedCount = 0;
  /** The number of samples since the last one that had loss. */
  #cleanCount = 0;
  #leastRoundTripMs = Number.POSITIVE_INFINITY;
  #isQueued = false;

  /** Call this for each new connection, whose counters start at zero. The samples are kept, because a lossy link breaks often. */
  noteConnection(): void {
    this.#last = NOTHING;
  }

  noteRoundTrip(roundTripMs: number): void {
    this.#leastRoundTripMs = Math.min(this.#leastRoundTripMs, roundTripMs);
    this.#isQueued = roundTripMs > this.#leastRoundTripMs + QUEUED_MS;
  }

  /** @param counters those of the current connection. Undefined if there is none, or if the system has no counters. */
  take(counters: TcpCounters | undefined): void {
    this.needsRoundTrip = false;
    if (counters === undefined) {
      if (++this.#missedCount === MAX_SAMPLES) this.#forget();
      return;
    }
    // The kernel's counters have 32 bits, and wrap around.
    const sentCount = this.#open.sentCount + ((counters.sentCount - this.#last.sentCount) >>> 0);
    const lostCount = this.#open.lostCount + ((counters.lostCount - this.#last.lostCount) | 0);
    this.#last = counters;
    this.#missedCount = 0;
    this.#open = sentCount < MIN_SEGMENTS ? { sentCount, lostCount } : NOTHING;
    if (sentCount < MIN_SEGMENTS) return;
    const share = Math.min(1, Math.max(0, lostCount / sentCount));
    this.needsRoundTrip = share >= HEALTHY_SHARE;
    this.#cleanCount = share > 0 ? 0 : this.#cleanCount + 1;
    // Accept a longer shortest round trip only from a path without loss. On a saturated path, it would include the queue.
    if (this.#cleanCount >= MAX_SAMPLES || counters.leastRoundTripMs < this.#leastRoundTripMs)
      this.#leastRoundTripMs = counters.leastRoundTripMs;
    this.#add(this.#isQueued ? 0 : share);
  }

  #add(share: number): void {
    const shares = this.#shares;
    if (shares.push(share) > MAX_SAMPLES) shares.shift();
    const mean = shares.reduce((sum, one) => sum + one, 0) / shares.length;
    const isLasting = 2 * shares.filter((one) => one >= HEALTHY_SHARE).length >= MAX_SAMPLES;
    const isLossy = this.lossPercent === undefined ? mean >= LOSSY_SHARE && isLasting : mean >= HEALTHY_SHARE;
    this.lossPercent = isLossy ? Math.round(100 * mean) : undefined;
  }

  #forget(): void {
    this.#shares.length = 0;
    this.#open = NOTHING;
    this.#leastRoundTripMs = Number.POSITIVE_INFINITY;
    this.lossPercent = undefined;
  }
}
