import { expect, test } from "vitest";
import { CopyBackoff } from "../../../../node/replication/core/copy-backoff.ts";

/** A simulated leader that retains 100 bytes of log during a snapshot copy, and writes 100 bytes of log per second. */
class Leader {
  readonly backoff = new CopyBackoff();
  readonly now = { atMs: 0, writtenBytes: 0, lastIndex: 0, copyLogBytes: 100, bandwidthMiBps: 50 };
  readonly perSecond = { bytes: 100, entries: 1 };

  /** Simulates a copy that fails after `seconds`. Returns the pause before the next attempt, in seconds. */
  failCopy(seconds: number, afterwards: (leader: Leader) => unknown = () => {}): number {
    this.backoff.noteStarted({ ...this.now });
    this.#pass(seconds);
    this.backoff.noteOutrun({ ...this.now });
    afterwards(this);
    const { atMs } = this.now;
    for (const pause = this.backoff.takePause(); pause?.advance({ ...this.now }) === false;) this.#pass(1);
    return (this.now.atMs - atMs) / 1000;
  }

  #pass(seconds: number): void {
    this.now.atMs += 1000 * seconds;
    this.now.writtenBytes += seconds * this.perSecond.bytes;
    this.now.lastIndex += seconds * this.perSecond.entries;
  }
}

test.each([
  ["short copies", [4, 4, 4, 4, 4, 4, 4, 4], [0, 10, 20, 40, 80, 160, 300, 300]],
  ["long copies", [600, 600, 600], [0, 1200, 1200]],
  ["resumed copies that get shorter", [80, 40, 20, 19], [0, 0, 0, 38]],
])("the backoff between snapshots resets once the follower is in sync: %s", (_, copies, pauses) => {
  const leader = new Leader();
  expect(copies.map((seconds) => leader.failCopy(seconds))).toEqual(pauses);
  leader.backoff.noteInSync();
  expect(copies.map((seconds) => leader.failCopy(seconds))).toEqual(pauses);
});

test.each<[string, number, (leader: Leader) => unknown]>([
  ["copyLogBytes is raised", 0, ({ now }) => now.copyLogBytes++],
  ["the bandwidth is raised", 0, ({ now }) => now.bandwidthMiBps++],
  ["writes slow down enough to fit the retained log", 5, ({ perSecond }) => (perSecond.bytes = 4)],
  ["only other slots take writes", 5, ({ perSecond }) => (perSecond.entries = 0)],
  ["writes slow down but still overflow the retained log", 40, ({ perSecond }) => (perSecond.bytes = 10)],
])("if %s, a snapshot backoff of 40 s ends after %i s", (_, seconds, change) => {
  const leader = new Leader();
  leader.failCopy(20);
  expect(leader.failCopy(20, change)).toBe(seconds);
});
