/**
 * A background task uses a Pace to get time slices from the node's time account.
 * It checks between its steps, and after each wait:
 *
 *   for (const item of items) {
 *     if (pace.isOver()) await pace.nextSlice();
 *     …
 *   }
 *
 * The task is charged from the start of a slice until it yields the thread. Waiting for the disk is not charged.
 */

import type { Steps } from "../steps.ts";
import type { TimeAccount, Work } from "./time-account.ts";
import type { WorkKind } from "./work-kinds.ts";

/** `isDue` reads the clock only once per this many steps. Must be a power of two. */
const STEPS = 32;

export class Pace {
  readonly #account: TimeAccount;
  readonly #work: Work & { table: number | undefined };

  /** @param table the id of the table that is charged, if the work is for one table. */
  constructor(account: TimeAccount, kind: WorkKind, table?: number) {
    this.#account = account;
    this.#work = { kind, table, tick: -1, usedMs: 0 };
  }

  /** The time left in this task's slice. Valid only while that slice runs. */
  get leftMs(): number {
    return this.#account.sliceLeftMs;
  }

  /** Whether the work must wait for its next slice before it takes another step. */
  isOver(): boolean {
    return !this.#account.admit(this.#work);
  }

  /** Like `isOver`, but checks only once in STEPS steps. Use it for steps that cost no more than reading the clock. */
  isDue(step: number): boolean {
    return (step & (STEPS - 1)) === STEPS - 1 && this.isOver();
  }

  /** Resolves at the start of a new slice, in a later tick. */
  nextSlice(): Promise<void> {
    return new Promise((resolve) => this.onNextSlice(resolve));
  }

  onNextSlice(run: () => void): void {
    this.#account.enqueue(this.#work, run);
  }

  /** Charges the following steps to this table, or to none. */
  chargeTo(table: number | undefined): void {
    if (table === this.#work.table) return;
    this.#account.settle(this.#work);
    this.#work.table = table;
  }

  /**
   * Ends the time slice now. Call this before returning to code that does unrelated work, whose time would otherwise be charged
   * to this task.
   */
  end(): void {
    this.#account.release(this.#work);
  }

  /** Does all the work, one step in each slice. */
  async finish<Result>(steps: Steps<Result>): Promise<Result> {
    if (this.isOver()) await this.nextSlice();
    for (;;) {
      const next = steps.next();
      if (next.done) return next.value;
      await this.nextSlice();
    }
  }
}
