/** How far a restore is, how fast it goes and how long it will take: for the status line and for the manager. */

import type { Clock } from "../../node/base/clock.ts";
import { formatBytes } from "../../node/base/format-bytes.ts";
import type { RestoreProgress } from "../../node/meta/backup-api.ts";
import { formatKeys, formatSeconds } from "../writer/progress.ts";

/** The rate is that of this much time before now. */
const WINDOW_MS = 30_000;

export class Progress {
  timeMs: number | undefined;
  doneSlots = 0;
  totalSlots = 0;
  keyCount = 0;
  /** Uncompressed bytes of base copies and log. */
  doneBytes = 0;
  totalBytes = 0;
  /** Set while the log is downloaded, which comes before the first slot. */
  download: { doneBytes: number; readonly totalBytes: number } | undefined;
  readonly #clock: Clock;
  #samples: { readonly atMs: number; readonly bytes: number }[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The rate is measured from now on. */
  beginPhase(): void {
    this.#samples = [{ atMs: this.#clock.monotonicMs(), bytes: (this.download ?? this).doneBytes }];
  }

  sample(): RestoreProgress {
    const atMs = this.#clock.monotonicMs();
    const now = { atMs, bytes: (this.download ?? this).doneBytes };
    const [first = now] = this.#samples;
    this.#samples = [...this.#samples.filter((sample) => atMs - sample.atMs < WINDOW_MS), now];
    const rate = atMs > first.atMs ? Math.max(0, (1000 * (now.bytes - first.bytes)) / (atMs - first.atMs)) : 0;
    const leftBytes = Math.max(0, this.totalBytes - this.doneBytes);
    const { timeMs, doneSlots, totalSlots, keyCount, totalBytes } = this;
    return {
      ...(timeMs === undefined ? {} : { timeMs }),
      ...{ doneSlots, totalSlots, keyCount, totalBytes },
      doneBytes: Math.floor(this.doneBytes),
      bytesPerSecond: Math.round(rate),
      ...(rate > 0 && this.download === undefined ? { secondsLeft: Math.ceil(leftBytes / rate) } : {}),
    };
  }

  describe(): string {
    const now = this.sample();
    const rate = `${formatBytes(now.bytesPerSecond)}/s`;
    if (this.download !== undefined) return `reading the log: ${describeShare(this.download)}, ${rate}`;
    const parts = [describeShare(now), `${now.doneSlots} of ${now.totalSlots} slots`, formatKeys(now.keyCount), rate];
    if (now.secondsLeft !== undefined) parts.push(`${formatSeconds(now.secondsLeft)} left`);
    return `restoring: ${parts.join(", ")}`;
  }
}

function describeShare({ doneBytes, totalBytes }: Pick<RestoreProgress, "doneBytes" | "totalBytes">): string {
  const percent = totalBytes === 0 ? 100 : Math.floor((100 * doneBytes) / totalBytes);
  return `${formatBytes(doneBytes)} of ${formatBytes(totalBytes)} (${percent} %)`;
}
