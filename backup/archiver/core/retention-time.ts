/**
 * Decides when old moments leave the windows,
 * and when their objects are deleted (docs/decisions/0038-archive.md#restores-and-clocks). Pure.
 *
 * Invariants
 * 1. A moment's objects stay for GRACE_MS after the moment has left the windows, so that a running restore can finish.
 * 2. A forward jump of the wall clocks is ignored until it has lasted for GRACE_MS.
 *
 * The monotonic clock measures both periods.
 */

export const GRACE_MS = 86_400_000;

/** The state with which retention starts in a new process. It is derived from the log objects that were stored a day earlier. */
export interface EarlierRetention {
  /** A time that has certainly passed, even if the clocks jumped in the last day. */
  readonly trustedMs: number;
  /** Moments before this time have been outside all windows for at least a day. */
  readonly horizonMs: number;
}

interface Sample {
  readonly monotonicMs: number;
  readonly timeMs: number;
}

export class RetentionTime {
  /** The wall clock readings of the last GRACE_MS. */
  #readings: Sample[];
  /**
   * The cut-off times that were applied to the windows within the last GRACE_MS, oldest first.
   * Their objects may not be deleted yet.
   */
  #clips: Sample[] = [];
  #deletableMs: number;

  constructor({ trustedMs, horizonMs }: EarlierRetention, monotonicMs: number) {
    this.#readings = [{ monotonicMs, timeMs: trustedMs }];
    this.#deletableMs = horizonMs;
  }

  /** Returns the time from which the retention period counts back: `wallMs`, minus any forward jump within the last GRACE_MS. */
  trust(wallMs: number, monotonicMs: number): number {
    const recent = this.#readings.filter((one) => monotonicMs - one.monotonicMs < GRACE_MS);
    // A process that was frozen for a day has no recent reading, so use its last one.
    const earlier = recent.length > 0 ? recent : this.#readings.slice(-1);
    this.#readings = [...recent, { monotonicMs, timeMs: wallMs }];
    return earlier.reduce(
      (least, one) => Math.min(least, Math.floor(one.timeMs + monotonicMs - one.monotonicMs)),
      wallMs,
    );
  }

  /**
   * Records that no stored window begins before `horizonMs` any more.
   * Returns the time before which objects may be deleted, which is the `horizonMs` of at least GRACE_MS ago.
   */
  noteClipped(horizonMs: number, monotonicMs: number): number {
    const isOver = (clip: Sample): boolean => monotonicMs - clip.monotonicMs >= GRACE_MS;
    this.#deletableMs = this.#clips.findLast(isOver)?.timeMs ?? this.#deletableMs;
    this.#clips = [...this.#clips.filter((clip) => !isOver(clip)), { monotonicMs, timeMs: horizonMs }];
    return Math.max(0, Math.min(this.#deletableMs, horizonMs));
  }
}
