/**
 * The retry schedule of a call that has met a memory shortage (resp/memory-shortage.ts).
 * The pauses double, because each attempt may repeat much work, and the call itself may be what fills the memory.
 */

const FIRST_PAUSE_MS = 10;
const LONGEST_PAUSE_MS = 1000;
const WAIT_MS = 5000;
/**
 * The minimum number of retries, even if `WAIT_MS` has passed. A slow command could otherwise use up that time in one attempt,
 * before the cache has shrunk to make room.
 */
const LEAST_RETRIES = 2;

export class MemoryWait {
  readonly #endMs: number;
  #retryCount = 0;

  constructor(nowMs: number) {
    this.#endMs = nowMs + WAIT_MS;
  }

  /** The pause before the next attempt, or undefined if the call is to be refused. */
  nextPauseMs(nowMs: number): number | undefined {
    if (nowMs >= this.#endMs && this.#retryCount >= LEAST_RETRIES) return undefined;
    return Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** this.#retryCount++);
  }
}
