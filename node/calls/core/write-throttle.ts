/**
 * Throttles one lane's writes while flushes to the database are lagging. Pure.
 * Delaying each write separately would break a pipeline into single commands, each with its own turn and reply.
 * So the small writes right behind a delayed write run without waiting, and their delays are added to the next delay.
 *
 * Invariant: the longer the delay per write, the fewer writes are grouped in this way.
 * When the unflushed data nears its memory limit, each write waits separately. Far above that limit, the wait is repeated.
 */

import { OVERRUN } from "../../base/time/write-delays.ts";

/**
 * Small pipelined writes wait once for the sum of their throttling delays.
 * These are the limits on the number of such writes, and on that sum.
 */
const SHARED = { count: 32, delayMs: 16 };
/** The shortest delay that a timer supports. Shorter write delays are accumulated until they reach it. */
const SHORTEST_TIMER_MS = 1;

export class WriteThrottle {
  /** How long the lane's next write has been delayed so far. */
  #delayedMs: number | undefined;
  /**
   * The last turn in which further writes may share the previous delay.
   * It is the turn after the delayed write ran, because only then does the connection continue with its pipeline.
   */
  #lastTurn = -1;
  /** The number of writes that have run since the last throttling delay, including the delayed write itself. */
  #sharedCount = 1;

  /**
   * Whether a write must be delayed now.
   * @param delayMs the delay for one write. Must be above 0.
   */
  holds(delayMs: number, turnNumber: number, isSmall: boolean): boolean {
    if (this.#delayedMs !== undefined) return delayMs >= OVERRUN.delayMs && this.#delayedMs < OVERRUN.limitMs;
    const count = this.#sharedCount + 1;
    const isShared = turnNumber <= this.#lastTurn || this.#sharedCount * delayMs < SHORTEST_TIMER_MS;
    if (!isSmall || !isShared || count > SHARED.count || count * delayMs > SHARED.delayMs) return true;
    this.#sharedCount = count;
    return false;
  }

  /** Returns how long the held write waits, in ms. */
  beginDelay(delayMs: number): number {
    const owedMs = Math.min(SHARED.delayMs, this.#sharedCount * delayMs);
    this.#delayedMs = (this.#delayedMs ?? 0) + delayMs;
    this.#sharedCount = 1;
    return Math.max(delayMs, owedMs);
  }

  /** Call this after each executed call of the lane. If that call was delayed, the writes right behind it may now share its delay. */
  noteRun(turnNumber: number): void {
    if (this.#delayedMs === undefined) return;
    this.#delayedMs = undefined;
    this.#lastTurn = turnNumber + 1;
  }
}
