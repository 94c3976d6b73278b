/**
 * Measures a follower's lag in time, from samples of the leader's last index. Sampling adds no cost to writes. Pure.
 * The result is a lower bound, because an entry counts as written at the first sample that saw it.
 */

export const MAX_MARKS = 16;

export class LagMarks {
  /** The samples whose index the follower has not reached yet, oldest first. */
  #marks: { readonly index: number; readonly atMs: number }[] = [];

  /** Takes a sample, and returns the lag in milliseconds. */
  measure(leaderIndex: number, followerIndex: number, nowMs: number): number {
    while ((this.#marks[0]?.index ?? Number.POSITIVE_INFINITY) <= followerIndex) this.#marks.shift();
    if (leaderIndex > (this.#marks.at(-1)?.index ?? followerIndex)) {
      if (this.#marks.length === MAX_MARKS) this.#marks = this.#marks.filter((_, i) => i % 2 === 0);
      this.#marks.push({ index: leaderIndex, atMs: nowMs });
    }
    return nowMs - (this.#marks[0]?.atMs ?? nowMs);
  }
}
