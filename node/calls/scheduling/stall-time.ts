/**
 * Excludes stalls of this node's event loop from timeouts.
 * During a stall, the node can neither renew its lease nor read its followers' acknowledgements.
 * A call that waits for either would otherwise time out right after the stall, just before it could have succeeded.
 */

/** Waiting calls poll at least ten times a second, so a gap of this length between two polls is a stall. */
export const MIN_STALL_MS = 1500;
/** The most that one wait is extended by. */
const MAX_EXTENSION_MS = 60_000;

/** Measures how long the event loop was blocked during one wait, so that this time does not count towards the wait's timeout. */
export class StallTime {
  #polledMs: number;
  #lostMs = 0;

  /** @param nowMs the start of the wait, monotonic. */
  constructor(nowMs: number) {
    this.#polledMs = nowMs;
  }

  /**
   * Returns `nowMs` minus the duration of all stalls so far. Compare the result with the deadline.
   * Call this on every poll, because a long gap between two calls counts as a stall.
   */
  discount(nowMs: number): number {
    const gapMs = nowMs - this.#polledMs;
    this.#polledMs = nowMs;
    if (gapMs >= MIN_STALL_MS) this.#lostMs = Math.min(this.#lostMs + gapMs, MAX_EXTENSION_MS);
    return nowMs - this.#lostMs;
  }
}
