/**
 * Keeps a stall of this node from using up a timeout. While the event loop is blocked, the node can neither renew its lease nor
 * read acknowledgements, so a wait that spans the stall would fail for a reason that ends with it.
 */

/** Waiting calls poll at least ten times a second, so a gap of this length between two polls is a stall. */
const MIN_STALL_MS = 1500;
/** The most that one wait is extended by. */
const MAX_EXTENSION_MS = 60_000;

/** The time that a wait has lost to stalls. */
export class StallTime {
  #polledMs: number;
  #lostMs = 0;

  /** @param nowMs the start of the wait, monotonic. */
  constructor(nowMs: number) {
    this.#polledMs = nowMs;
  }

  /** To be called at each poll. Returns `nowMs` without the stalls so far, to be compared with the deadline. */
  discount(nowMs: number): number {
    const gapMs = nowMs - this.#polledMs;
    this.#polledMs = nowMs;
    if (gapMs >= MIN_STALL_MS) this.#lostMs = Math.min(this.#lostMs + gapMs, MAX_EXTENSION_MS);
    return nowMs - this.#lostMs;
  }
}
