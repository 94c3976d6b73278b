/**
 * Counts restored keys by the time at which they expire, so that a restore can tell how many of them must still exist. Pure.
 * Each time is rounded down, by at most a second or a 32nd of the key's remaining life. That keeps the counts small enough for the
 * journal, and they never expect a key that has expired.
 */

/** Pairs of a time in ms since 1970, and the number of keys that exist at least until then. */
export type SavedExpiryCounts = readonly (readonly [untilMs: number, count: number])[];

const MIN_STEP_MS = 1024;
const STEPS_PER_LIFE = 32;
/** Keys that live longer count as living this long. It bounds the number of distinct times at about 600. */
const MAX_LIFE_MS = 2 ** 32;

export class ExpiryCounts {
  readonly #counts: Map<number, number>;

  constructor(saved: SavedExpiryCounts = []) {
    this.#counts = new Map(saved);
  }

  add(expireAtMs: number, nowMs: number): void {
    const lifeMs = Math.min(expireAtMs - nowMs, MAX_LIFE_MS);
    const stepMs = 2 ** Math.floor(Math.log2(Math.max(MIN_STEP_MS, lifeMs / STEPS_PER_LIFE)));
    const untilMs = Math.floor((nowMs + lifeMs) / stepMs) * stepMs;
    this.#counts.set(untilMs, (this.#counts.get(untilMs) ?? 0) + 1);
  }

  /** Forgets the times that have passed, and returns a copy of the others. */
  save(nowMs: number): SavedExpiryCounts {
    for (const untilMs of this.#counts.keys()) if (untilMs <= nowMs) this.#counts.delete(untilMs);
    return [...this.#counts];
  }
}

/** Returns how many of the keys are certain to exist at `timeMs`. */
export function countOutliving(saved: SavedExpiryCounts, timeMs: number): number {
  return saved.reduce((sum, [untilMs, count]) => (untilMs > timeMs ? sum + count : sum), 0);
}
