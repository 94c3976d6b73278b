/**
 * A cached request to the managers, shared by all browser tabs.
 *
 * Invariants:
 * - The request is sent only when `read` is called, and at most one is in flight.
 * - `read` waits at most WAIT_MS from the start of the request.
 * - A stale answer always comes with a `failure`.
 */

import type { Clock } from "../../node/base/clock.ts";
import { codeOf, messageOf } from "../../node/base/errors.ts";

const WAIT_MS = 1500;
/** While a slow request is in flight, the previous answer counts as current up to this age. */
const STALE_MS = 5000;
const MAX_PAUSE_MS = 1000;

export interface Reading<T> {
  /** The last answer, and when it came, in ms since 1970. */
  readonly last: { readonly value: T; readonly atMs: number } | undefined;
  /** The reason why `last` is stale or missing. Undefined if it is current. */
  readonly failure: { readonly code: string | undefined; readonly message: string } | undefined;
}

export class SharedRead<T> {
  readonly #ask: () => Promise<T>;
  readonly #intervalMs: number;
  readonly #clock: Clock;
  #reading: Reading<T> = { last: undefined, failure: undefined };
  #answeredMs = Number.NEGATIVE_INFINITY;
  #dueMs = Number.NEGATIVE_INFINITY;
  /** Set while the request is in flight. It resolves when the request ends, or after WAIT_MS. */
  #waiting: Promise<void> | undefined;

  /** @param intervalMs the minimum time between two requests. */
  constructor(ask: () => Promise<T>, intervalMs: number, clock: Clock) {
    this.#ask = ask;
    this.#intervalMs = intervalMs;
    this.#clock = clock;
  }

  /** Returns the managers' answer, and refreshes it first if it is due. It never rejects: an error is returned in `failure`. */
  async read(): Promise<Reading<T>> {
    if (this.#waiting === undefined && this.#clock.monotonicMs() >= this.#dueMs) this.#start();
    await this.#waiting;
    const { last, failure } = this.#reading;
    const isOverdue = this.#waiting !== undefined && this.#clock.monotonicMs() - this.#answeredMs > STALE_MS;
    if (failure !== undefined || !isOverdue) return this.#reading;
    return { last, failure: { code: "ManagerUnavailable", message: "the managers have not answered yet" } };
  }

  /** Makes the next read send a new request, for example after an action. */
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
      // Delay the next request by as long as this one took, up to MAX_PAUSE_MS.
      // Otherwise slow requests would follow each other without a break, and overload the manager of a large cluster.
      this.#dueMs = Math.max(this.#dueMs, this.#answeredMs + Math.min(this.#answeredMs - askedMs, MAX_PAUSE_MS));
    } catch (error) {
      this.#reading = { last: this.#reading.last, failure: { code: codeOf(error), message: messageOf(error) } };
    }
  }
}

/** Returns the last answer, or undefined if it is stale. */
export function presentValueOf<T>({ last, failure }: Reading<T>): T | undefined {
  return failure === undefined ? last?.value : undefined;
}
