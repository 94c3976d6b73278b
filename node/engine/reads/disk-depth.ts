/**
 * Limits the jobs at a saturated disk, so that reads wait in the node's fair queue and not in the device's. Pure.
 *
 * Each operation of a sync, an iterator or an urgent read waits for all jobs at the device. So the pool runs only as many jobs as
 * the disk completes in QUEUE_MS. Beside background work that reads ranges, it runs few enough to leave that work its share.
 *
 * On a disk that is merely remote, fewer jobs only lower the rate. So a limit is on trial, in windows of the pool's busy time:
 *
 *   open ─► trial ─► held ─► doubled ─► trial …      A trial fails if its rate is far below that of the window before it.
 *     ▲───────┘ failed                               Each failure in a row makes the pause before the next trial longer.
 */

const QUEUE_MS = 12;
const LEAST_JOBS = 4;
const WINDOW_MS = 500;
const HELD_WINDOWS = 18;
const PAUSE_WINDOWS = { factor: 8, most: 64 };
/** A trial fails if the pool completes less than this part of the jobs that its share should give it. */
const LEAST_YIELD = 3 / 4;
/** A larger share would leave too few jobs to keep the disk busy. */
export const MOST_RANGE_SHARE = 1 / 4;

export interface FinishedJob {
  /** How long the job waited for the disk. */
  readonly diskMs: number;
  readonly endMs: number;
  /** When the pool was last without a job. */
  readonly busySinceMs: number;
  /** Whether the pool's reads wait for the disk, as opposed to a busy command thread. */
  readonly isCongested: boolean;
  /** The share of the disk that the range reads in progress should get, or 0 if there are none. */
  readonly rangeShare: number;
}

class Window {
  jobCount = 0;
  jobMs = 0;
  busyMs = 0;
  /** The jobs that ended during a range read, and the largest share of those reads. */
  besideRangeCount = 0;
  rangeShare = 0;
}

export class DiskDepth {
  jobLimit = Number.POSITIVE_INFINITY;
  #phase: "open" | "trial" | "held" | "doubled" = "open";
  /** The windows until the pause after a failed trial ends, or until a held limit is doubled. */
  #leftCount = 0;
  #nextPauseCount = 1;
  #window = new Window();
  #lastEndMs = Number.NEGATIVE_INFINITY;
  #lastRate = 0;

  noteJob({ diskMs, endMs, busySinceMs, isCongested, rangeShare }: FinishedJob): void {
    const window = this.#window;
    window.jobCount++;
    window.jobMs += diskMs;
    window.busyMs += endMs - Math.max(busySinceMs, this.#lastEndMs);
    this.#lastEndMs = endMs;
    if (rangeShare > 0) window.besideRangeCount++;
    window.rangeShare = Math.min(MOST_RANGE_SHARE, Math.max(window.rangeShare, rangeShare));
    if (window.busyMs < WINDOW_MS) return;
    this.#window = new Window();
    this.#endWindow(window, isCongested);
  }

  #endWindow({ jobCount, jobMs, busyMs, besideRangeCount, rangeShare }: Window, isCongested: boolean): void {
    const [rate, rateBefore] = [jobCount / busyMs, this.#lastRate];
    this.#lastRate = rate;
    const share = 2 * besideRangeCount > jobCount ? rangeShare : 0;
    const isOpen = this.#phase === "open";
    const isQueued = isCongested && jobMs / jobCount > (isOpen ? QUEUE_MS : QUEUE_MS / 2);
    const isWanted = isQueued || (share > 0 && (isCongested || !isOpen));
    const limit = Math.min(Math.max(LEAST_JOBS, Math.ceil(rate * QUEUE_MS)), Math.round((1 - share) / share));
    if (this.#phase === "trial" && rate < LEAST_YIELD * (1 - share) * rateBefore) {
      this.#open(this.#nextPauseCount);
      this.#nextPauseCount = Math.min(PAUSE_WINDOWS.most, PAUSE_WINDOWS.factor * this.#nextPauseCount);
    } else if (isOpen && this.#leftCount > 0) this.#leftCount--;
    else if (isWanted) this.#limitTo(limit);
    else this.#open(0);
  }

  #open(pauseCount: number): void {
    this.#phase = "open";
    this.#leftCount = pauseCount;
    this.jobLimit = Number.POSITIVE_INFINITY;
  }

  #limitTo(limit: number): void {
    if (this.#phase === "trial") {
      this.#phase = "held";
      this.#leftCount = HELD_WINDOWS;
      this.#nextPauseCount = 1;
    } else if (this.#phase !== "held") this.#phase = "trial";
    else if (--this.#leftCount === 0) this.#phase = "doubled";
    this.jobLimit = this.#phase === "doubled" ? 2 * limit : limit;
  }
}
