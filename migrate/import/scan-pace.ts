/**
 * Rate-limits an import by the number of keys that it scans per second.
 * It keeps the SCAN pages small, to spread the load evenly over each second. After a slow period, there is no burst to catch up.
 */

import { type Clock, delay } from "../../node/base/clock.ts";

export interface ScanPaceDeps {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** The rate limit is suspended while this returns true, as during `pika import finish`. */
  readonly isLifted?: () => boolean;
}

/**
 * Under a rate limit, SCAN pages are sized so that one is read about this often.
 * A waiting scan also rechecks `isLifted` this often.
 */
const PAGE_MS = 50;

export class ScanPace {
  readonly #keysPerSecond: number;
  readonly #deps: ScanPaceDeps;
  /** When the next page may be read. */
  #dueMs: number;

  /** @param keysPerSecond undefined for no limit. */
  constructor(keysPerSecond: number | undefined, deps: ScanPaceDeps) {
    this.#keysPerSecond = keysPerSecond ?? Number.POSITIVE_INFINITY;
    this.#deps = deps;
    this.#dueMs = deps.clock.monotonicMs();
  }

  /** The most keys that a page should have. */
  get pageKeys(): number {
    return this.#deps.isLifted?.() ? Number.POSITIVE_INFINITY : Math.ceil((this.#keysPerSecond * PAGE_MS) / 1000);
  }

  /** Waits until the rate limit allows the next page of keys. Rejects when the signal aborts. */
  async waitForPage(): Promise<void> {
    const { clock, signal, isLifted } = this.#deps;
    while (!isLifted?.()) {
      const leftMs = this.#dueMs - clock.monotonicMs();
      if (leftMs <= 0) {
        // Allow catching up by at most PAGE_MS, so that a slightly late timer does not lower the rate.
        this.#dueMs = Math.max(this.#dueMs, clock.monotonicMs() - PAGE_MS);
        return;
      }
      await delay(clock, Math.min(leftMs, PAGE_MS), signal);
    }
    this.#dueMs = clock.monotonicMs();
  }

  /** Counts the keys of a page that was read. */
  notePage(keyCount: number): void {
    if (!this.#deps.isLifted?.()) this.#dueMs += (1000 * keyCount) / this.#keysPerSecond;
  }
}
