/**
 * Distinguishes an archiver that falls behind from one that catches up. Pure.
 * A large lag alone proves nothing, because the lag jumps once after any pause.
 */

const BEHIND_MS = 30_000;
const SAMPLE_MS = 10_000;
/** The archiver is falling behind after this many consecutive samples with a large lag that has not shrunk. */
const GROWING_SAMPLES = 2;

export class LagTrend {
  #sample = { nowMs: Number.NEGATIVE_INFINITY, lagMs: 0 };
  #growingCount = 0;

  get isFallingBehind(): boolean {
    return this.#growingCount >= GROWING_SAMPLES;
  }

  /**
   * Records the current lag.
   * @param nowMs the monotonic time.
   * @param lagMs how far the slowest slot's archived log is behind its leader.
   */
  note(nowMs: number, lagMs: number): void {
    const last = this.#sample;
    if (lagMs < BEHIND_MS) this.#growingCount = 0;
    if (nowMs - last.nowMs < SAMPLE_MS) return;
    this.#growingCount = last.lagMs >= BEHIND_MS && lagMs >= last.lagMs ? this.#growingCount + 1 : 0;
    this.#sample = { nowMs, lagMs };
  }
}
