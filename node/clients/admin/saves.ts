/**
 * SAVE, BGSAVE and LASTSAVE.
 * LASTSAVE reports the time of the last durable flush or of the last requested save, whichever is later.
 * Users' scripts call BGSAVE and then poll until LASTSAVE changes. LASTSAVE therefore stays constant during a background save,
 * and advances by at least one second when the save succeeds.
 */

import { type Clock, delay } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";

/** The storage that SAVE and BGSAVE flush. */
export interface SaveTarget {
  /** All writes before this time are in the database. In ms since 1970. */
  readonly lastSaveMs: number;
  /** Resolves once all that was executed before the call is in the database. */
  save(): Promise<void>;
}

/** What INFO reports about saves in the background. */
export interface SaveState {
  readonly isRunning: boolean;
  readonly isLastFailed: boolean;
  /** The duration of the last save and of the running one; -1 if there is none. */
  readonly lastTookSeconds: number;
  readonly runsForSeconds: number;
}

const IN_PROGRESS = "ERR Background save already in progress";
const SECOND_MS = 1000;

export class Saves {
  readonly #clock: Clock;
  readonly #target: SaveTarget;
  /** The last answer of `lastSeconds`. */
  #reportedSeconds = 0;
  #savedMs = 0;
  #runsSinceMs: number | undefined;
  #lastTookMs: number | undefined;
  #isLastFailed = false;

  constructor(clock: Clock, target: SaveTarget) {
    this.#clock = clock;
    this.#target = target;
  }

  /** Seconds since 1970. */
  lastSeconds(): number {
    if (this.#runsSinceMs === undefined) {
      const lastMs = Math.max(this.#target.lastSaveMs, this.#savedMs);
      this.#reportedSeconds = Math.max(this.#reportedSeconds, Math.floor(lastMs / SECOND_MS));
    }
    return this.#reportedSeconds;
  }

  get state(): SaveState {
    const runsMs = this.#runsSinceMs === undefined ? undefined : this.#clock.monotonicMs() - this.#runsSinceMs;
    return {
      isRunning: runsMs !== undefined,
      isLastFailed: this.#isLastFailed,
      lastTookSeconds: this.#lastTookMs === undefined ? -1 : Math.floor(this.#lastTookMs / SECOND_MS),
      runsForSeconds: runsMs === undefined ? -1 : Math.floor(runsMs / SECOND_MS),
    };
  }

  /** Runs SAVE. Resolves to undefined on success, or to an error text. */
  async save(): Promise<string | undefined> {
    if (this.#runsSinceMs !== undefined) return IN_PROGRESS;
    try {
      await this.#target.save();
    } catch (error) {
      return `ERR the database could not be saved: ${messageOf(error)}`;
    }
    this.#savedMs = this.#clock.wallMs();
    return undefined;
  }

  /** Starts BGSAVE. Returns an error text if a save is already running. */
  saveInBackground(): string | undefined {
    if (this.#runsSinceMs !== undefined) return IN_PROGRESS;
    const reportedSeconds = this.lastSeconds();
    this.#runsSinceMs = this.#clock.monotonicMs();
    void this.#run(reportedSeconds);
    return undefined;
  }

  async #run(reportedSeconds: number): Promise<void> {
    const sinceMs = this.#clock.monotonicMs();
    this.#isLastFailed = await this.#target.save().then(
      () => false,
      () => true,
    );
    this.#lastTookMs = this.#clock.monotonicMs() - sinceMs;
    if (!this.#isLastFailed) {
      const laterMs = (reportedSeconds + 1) * SECOND_MS;
      const waitMs = Math.min(laterMs - this.#clock.wallMs(), SECOND_MS);
      if (waitMs > 0) await delay(this.#clock, waitMs);
      // LASTSAVE must advance, so report at least `laterMs`. The wall clock can still be behind that if it was set back.
      this.#savedMs = Math.max(this.#clock.wallMs(), laterMs);
    }
    this.#runsSinceMs = undefined;
  }
}
