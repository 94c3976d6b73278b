/**
 * Delays one lane's writes while the database is behind. Pure.
 * Delaying each command would break a pipeline into single commands, each with its own turn and reply. So small writes that
 * directly follow a delayed write pass without waiting. The delays that they skipped are added to the next delay.
 *
 * Invariant: the longer the delay, the fewer writes share it. Near the limit of dirty memory, each write has its own delay.
 */

/** The most writes that share a delay, and the longest delay that they may add up to. */
const SHARED = { count: 32, delayMs: 16 };
/** A timer cannot wait less, so shorter delays are added up. */
const SHORTEST_TIMER_MS = 1;

export class WriteThrottle {
  /** Whether the lane's next write has had its delay. */
  #wasDelayed = false;
  /** The number of the turn after the last delayed write. A connection that the delay stalled resumes in this turn. */
  #lastTurn = -1;
  /** The writes that have shared the last delay. */
  #sharedCount = 1;

  /**
   * Whether a write must be delayed now.
   * @param delayMs the delay for one write. Must be above 0.
   */
  holds(delayMs: number, turnNumber: number, isSmall: boolean): boolean {
    if (this.#wasDelayed) return false;
    const count = this.#sharedCount + 1;
    const isShared = turnNumber <= this.#lastTurn || this.#sharedCount * delayMs < SHORTEST_TIMER_MS;
    if (!isSmall || !isShared || count > SHARED.count || count * delayMs > SHARED.delayMs) return true;
    this.#sharedCount = count;
    return false;
  }

  /** Returns how long the held write waits, in ms. */
  beginDelay(delayMs: number): number {
    const owedMs = Math.min(SHARED.delayMs, this.#sharedCount * delayMs);
    this.#wasDelayed = true;
    this.#sharedCount = 1;
    return Math.max(delayMs, owedMs);
  }

  /** A call of the lane has run. */
  noteRun(turnNumber: number): void {
    if (!this.#wasDelayed) return;
    this.#wasDelayed = false;
    this.#lastTurn = turnNumber + 1;
  }
}
