/**
 * One question to the managers, shared by all tabs.
 * Invariants: it is asked only when somebody reads, and never twice at once. A reader waits at most WAIT_MS from the
 * moment it was asked, and is never given an old answer without a failure beside it.
 */

import type { Clock } from "../../node/base/clock.ts";
import { codeOf, messageOf } from "../../node/base/errors.ts";

const WAIT_MS = 1500;
/** While the managers are slow, an answer counts as present for this long. */
const STALE_MS = 5000;
const MAX_PAUSE_MS = 1000;

export interface Reading<T> {
  /** The last answer, and when it came, in ms since 1970. */
  readonly last: { readonly value: T; readonly atMs: number } | undefined;
  /** Why there is no present answer. */
  readonly failure: { readonly code: string | undefined; readonly message: string } | undefined;
}

export class SharedRead<T> {
  readonly #ask: () => Promise<T>;
  readonly #intervalMs: number;
  readonly #clock: Clock;
  #reading: Reading<T> = { last: undefined, failure: undefined };
  #answeredMs = Number.NEGATIVE_INFINITY;
  #dueMs = Number.NEGATIVE_INFINITY;
  /** Set while the question is in flight. It resolves with the answer, or after WAIT_MS. */
  #waiting: Promise<void> | undefined;

  /** @param intervalMs the least time from one question to the next. */
  constructor(ask: () => Promise<T>, intervalMs: number, clock: Clock) {
    this.#ask = ask;
    this.#intervalMs = intervalMs;
    this.#clock = clock;
  }

  /** Never rejects. */
  async read(): Promise<Reading<T>> {
    if (this.#waiting === undefined && this.#clock.monotonicMs() >= this.#dueMs) this.#start();
    await this.#waiting;
    const { last, failure } = this.#reading;
    const isOverdue = this.#waiting !== undefined && this.#clock.monotonicMs() - this.#answeredMs > STALE_MS;
    if (failure !== undefined || !isOverdue) return this.#reading;
    return { last, failure: { code: "ManagerUnavailable", message: "the managers have not answered yet" } };
  }

  /** The next reader asks again, as after an action. */
  expire(): void {
    this.#dueMs = Number.NEGATIVE_INFINITY;
  }

  #start(): void {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.#clock.after(WAIT_MS, resolve);
    this.#waiting = promise;
    this.#dueMs = this.#clock.monotonicMs() + this.#intervalMs;
    void this.#refresh().then(() => {
      this.#waiting = undefined;
      timer.cancel();
      resolve();
    });
  }

  async #refresh(): Promise<void> {
    const askedMs = this.#clock.monotonicMs();
    try {
      const value = await this.#ask();
      this.#reading = { last: { value, atMs: this.#clock.wallMs() }, failure: undefined };
      this.#answeredMs = this.#clock.monotonicMs();
      // A pause as long as the answer took keeps a large cluster's manager from working only for us.
      this.#dueMs = Math.max(this.#dueMs, this.#answeredMs + Math.min(this.#answeredMs - askedMs, MAX_PAUSE_MS));
    } catch (error) {
      this.#reading = { last: this.#reading.last, failure: { code: codeOf(error), message: messageOf(error) } };
    }
  }
}

/** The answer, unless it is out of date. */
export function presentValueOf<T>({ last, failure }: Reading<T>): T | undefined {
  return failure === undefined ? last?.value : undefined;
}
