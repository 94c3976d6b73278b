/** How far a restore is, for the status line and for the manager. */

import type { Clock } from "../../node/base/clock.ts";
import { countOf } from "../../node/base/text/count-of.ts";
import type { RestoreProgress } from "../../node/meta/api/backup-api.ts";
import { formatKeys, Progress, type ProgressSample } from "../../operator/redis/writer/progress.ts";

export class RestoreStatus {
  readonly progress: Progress;
  timeMs: number | undefined;
  doneSlots = 0;
  totalSlots = 0;
  keyCount = 0;
  /** Uncompressed bytes of base copies and log. */
  doneBytes = 0;
  totalBytes = 0;
  /** The progress of downloading the log. Set only during that phase, which precedes the writing of the slots. */
  download: { doneBytes: number; readonly totalBytes: number } | undefined;

  constructor(clock: Clock) {
    this.progress = new Progress(clock, () => this.#sample());
  }

  toReport(): RestoreProgress {
    const { perSecond, secondsLeft } = this.progress.measure();
    const { timeMs, doneSlots, totalSlots, keyCount, totalBytes } = this;
    return {
      ...(timeMs === undefined ? {} : { timeMs }),
      doneSlots,
      totalSlots,
      keyCount,
      totalBytes,
      doneBytes: Math.floor(this.doneBytes),
      bytesPerSecond: Math.round(perSecond?.bytes ?? 0),
      ...(secondsLeft !== undefined && this.download === undefined ? { secondsLeft: Math.ceil(secondsLeft) } : {}),
    };
  }

  #sample(): ProgressSample {
    const { doneBytes: done, totalBytes: total } = this.download ?? this;
    if (this.download !== undefined) return { phase: "reading the log", unit: "bytes", done, total };
    const details = [`${this.doneSlots} of ${countOf(this.totalSlots, "slot")}`, formatKeys(this.keyCount)];
    return { phase: "restoring", unit: "bytes", done, total, details };
  }
}
