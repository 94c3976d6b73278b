/** The deadlines and progress reports of one `apply` of a local cluster. Progress extends the deadlines. */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";

export interface Progress {
  readonly text: string;
  /** A message about the metadata store. Set while `apply` is waiting because the store is down or being rebuilt. */
  readonly fault?: string;
  /** Whether `apply` is waiting for a conversion from LevelDB, which may take hours, or delays a restart. */
  readonly isConverting?: boolean;
}

/** The pause between two calls to the manager. */
export const POLL_MS = 100;
/** After this time without progress, `apply` fails and says what is missing. The processes keep running. */
export const STALLED_MS = 60_000;
/** How long a newly started manager may refuse connections before this is reported as an error. */
const MANAGER_START_MS = 10_000;
/**
 * How long an apply waits for an unavailable metadata store. This is longer than the usual STALLED_MS, because the user may have
 * to start the store.
 */
export const STORE_DEADLINE_MS = 600_000;
/**
 * The timeout of each of the two steps around a storage engine conversion: the node's restart before it, and the node's catching
 * up after it.
 */
const RESTART_MS = 600_000;
/** The time that each table adds to the overall deadline, for storing it and placing its slots. */
const TABLE_MS = 1000;
/**
 * The error codes after which a call to the manager is retried. They occur during a manager's start or election, during an outage
 * or rebuild of the metadata store, and after an epoch change.
 */
const TRANSIENT_CODES = new Set([
  "ManagerUnavailable",
  "NoLeader",
  "StoreUnavailable",
  "ManagerSettling",
  "EpochChanged",
]);
export const STARTING = "waiting for the manager";

/**
 * Returns the overall timeout for applying a plan with `tableCount` tables.
 * It is extended only while replicas are copied or storage engines are converted.
 */
export function longestApplyMs(tableCount: number): number {
  return STORE_DEADLINE_MS + TABLE_MS * tableCount;
}

export class ApplyDeadlines {
  readonly signal: AbortSignal;
  readonly #clock: Clock;
  readonly #startMs: number;
  readonly #onProgress: (progress: Progress) => void;
  #latestEndMs: number;
  #endMs = 0;
  #conversionEndMs = 0;
  #copiedMs: number | undefined;
  #doneCount = 0;

  constructor(
    clock: Clock,
    options: {
      readonly signal: AbortSignal;
      readonly onProgress: (progress: Progress) => void;
      readonly longestMs: number;
    },
  ) {
    this.#clock = clock;
    this.#startMs = clock.monotonicMs();
    this.#latestEndMs = this.#startMs + options.longestMs;
    this.signal = options.signal;
    this.#onProgress = options.onProgress;
    this.begin();
  }

  /** Resets the progress count and the stall deadline for a new step. */
  begin(): void {
    this.#doneCount = 0;
    this.#extend();
  }

  /** Records how many items of the current step are done. A new maximum counts as progress, and restarts the no-progress timeout. */
  count(doneCount: number): void {
    if (doneCount <= this.#doneCount) return;
    this.#doneCount = doneCount;
    this.#extend();
  }

  /** Extends the deadlines each time that replica copies make progress. No fixed timeout would suit every amount of data. */
  noteCopies(progressedMs: number | undefined): void {
    if (progressedMs === undefined || progressedMs === this.#copiedMs) return;
    this.#copiedMs = progressedMs;
    this.#latestEndMs = Math.max(this.#latestEndMs, this.#clock.monotonicMs() + STALLED_MS);
    this.#extend();
  }

  /**
   * Call this whenever a node is seen converting its database.
   * Each call suspends the deadlines for RESTART_MS, so a long conversion never times out.
   */
  noteConversion(): void {
    this.#conversionEndMs = this.#clock.monotonicMs() + RESTART_MS;
  }

  /** Suspends the deadlines as a conversion does. Call it while the apply delays a restart on purpose. */
  suspend(): void {
    this.noteConversion();
  }

  get isConverting(): boolean {
    return this.#clock.monotonicMs() < this.#conversionEndMs;
  }

  #extend(): void {
    this.#endMs = Math.min(this.#clock.monotonicMs() + STALLED_MS, this.#latestEndMs);
  }

  report(text: string): void {
    this.#onProgress({ text, ...(this.isConverting && { isConverting: true }) });
  }

  /**
   * Reports `missing`, which says what the apply is waiting for, and sleeps for `pauseMs`.
   * @throws OperatingError `NotReady` after the deadline.
   */
  async wait(missing: string, cause?: unknown, pauseMs = POLL_MS): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const isStoreDown = codeOf(cause) === "StoreUnavailable" || codeOf(cause) === "ManagerSettling";
    if (isStoreDown) this.#extend();
    const { isConverting } = this;
    const isStarting = codeOf(cause) === "ManagerUnavailable" && nowMs - this.#startMs < MANAGER_START_MS;
    this.#onProgress({
      text: isStarting ? STARTING : missing,
      ...(isStoreDown ? { fault: missing } : {}),
      ...(isConverting && { isConverting }),
    });
    if (nowMs >= this.#endMs && !isConverting) {
      const seconds = Math.round((nowMs - this.#startMs) / 1000);
      throw new OperatingError("NotReady", `not ready after ${seconds} s: ${missing}`, { cause });
    }
    await delay(this.#clock, pauseMs, this.signal);
  }

  /** Repeats a call to the manager while its error is transient. */
  async untilAccepted<T>(ask: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await ask();
      } catch (error) {
        if (!(error instanceof OperatingError && TRANSIENT_CODES.has(error.code))) throw error;
        await this.wait(error.message, error);
      }
    }
  }
}
