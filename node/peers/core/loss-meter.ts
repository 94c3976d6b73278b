/**
 * Decides from TCP's retransmissions whether the path to one peer loses packets (docs/decisions/0090-cuts-and-lossy-links.md).
 * Pure. Delay plays no part, so neither a long round trip nor a slow peer counts as loss.
 *
 * Invariants
 * 1. All samples have the same weight, so one burst of traffic or one short outage cannot decide the result.
 * 2. The verdict starts at LOSSY_SHARE and ends only below HEALTHY_SHARE, so that it does not flap.
 */

import type { TcpCounters } from "../../base/network/tcp-counters.ts";

/** The interval between calls of `take`. */
export const LOSS_SAMPLE_MS = 5000;
/** A sample is extended until it has this many segments. The heartbeats of an idle link send them in 5 to 10 s. */
const MIN_SEGMENTS = 20;
const MAX_SAMPLES = 12;
/** TCP loses a few percent of its packets on a link that it saturates, so the threshold is well above that. */
const LOSSY_SHARE = 0.1;
const HEALTHY_SHARE = 0.03;
const NOTHING: TcpCounters = { sentCount: 0, lostCount: 0 };

export class LossMeter {
  /** The share of lost packets in percent while the path is lossy, and otherwise undefined. */
  lossPercent: number | undefined;
  /** The lost share of each recent sample, oldest first. */
  readonly #shares: number[] = [];
  #last = NOTHING;
  #open = NOTHING;
  #missedCount = 0;

  /** Call this for each new connection, whose counters start at zero. The samples are kept, because a lossy link breaks often. */
  noteConnection(): void {
    this.#last = NOTHING;
  }

  /** @param counters those of the current connection. Undefined if there is none, or if the system has no counters. */
  take(counters: TcpCounters | undefined): void {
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
    if (sentCount >= MIN_SEGMENTS) this.#add(Math.min(1, Math.max(0, lostCount / sentCount)));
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
    this.lossPercent = undefined;
  }
}
