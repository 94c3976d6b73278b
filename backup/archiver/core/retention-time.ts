/**
 * Decides how far the windows are clipped and how far the retention deletes (docs/decisions/0058-restores-and-clocks.md). Pure.
 *
 * Invariants
 * 1. A moment's objects are deleted only GRACE_MS after the windows have stopped naming it, so a restore has that long.
 * 2. A leap of the wall clocks counts only once it has lasted for GRACE_MS. The monotonic clock measures both periods.
 */

export const GRACE_MS = 86_400_000;

/** What the archive shows of the day before this process began. */
export interface EarlierRetention {
  /** A time that has passed, whatever the clocks have done in the last day. */
  readonly trustedMs: number;
  /** No window has named an earlier moment for a day. */
  readonly horizonMs: number;
}

interface Sample {
  readonly monotonicMs: number;
  readonly timeMs: number;
}

export class RetentionTime {
  /** The readings of the last GRACE_MS. */
  #readings: Sample[];
  /** The horizons whose grace still runs, oldest first. */
  #clips: Sample[] = [];
  #deletableMs: number;

  constructor({ trustedMs, horizonMs }: EarlierRetention, monotonicMs: number) {
    this.#readings = [{ monotonicMs, timeMs: trustedMs }];
    this.#deletableMs = horizonMs;
  }

  /** The time from which the retention counts back. It is `wallMs`, unless that has leapt ahead within GRACE_MS. */
  trust(wallMs: number, monotonicMs: number): number {
    const recent = this.#readings.filter((one) => monotonicMs - one.monotonicMs < GRACE_MS);
    // A process that was frozen for a day has seen nothing since its last reading.
    const earlier = recent.length > 0 ? recent : this.#readings.slice(-1);
    this.#readings = [...recent, { monotonicMs, timeMs: wallMs }];
    return earlier.reduce(
      (least, one) => Math.min(least, Math.floor(one.timeMs + monotonicMs - one.monotonicMs)),
      wallMs,
    );
  }

  /** Takes the horizon at which all stored windows now begin, and returns the one before which objects may be deleted. */
  noteClipped(horizonMs: number, monotonicMs: number): number {
    const isOver = (clip: Sample): boolean => monotonicMs - clip.monotonicMs >= GRACE_MS;
    this.#deletableMs = this.#clips.findLast(isOver)?.timeMs ?? this.#deletableMs;
    this.#clips = [...this.#clips.filter((clip) => !isOver(clip)), { monotonicMs, timeMs: horizonMs }];
    return Math.max(0, Math.min(this.#deletableMs, horizonMs));
  }
}
