/**
 * A short wait that all calls of a table share: they wait while a shortage is new, and not at all once it has lasted.
 * If each call waited by itself, a pipeline would take minutes to be refused.
 */

import type { Clock } from "../../base/clock.ts";
import type { TableId } from "../../meta/ids.ts";

export class Patience {
  readonly #clock: Clock;
  readonly #limitMs: number;
  readonly #shortages = new Map<TableId, { readonly sinceMs: number; readonly lastMs: number }>();

  constructor(clock: Clock, limitMs: number) {
    this.#clock = clock;
    this.#limitMs = limitMs;
  }

  /** Whether a call that meets the shortage now waits. A shortage that no call has met for a while counts as new. */
  lasts(table: TableId): boolean {
    const nowMs = this.#clock.monotonicMs();
    const known = this.#shortages.get(table);
    const sinceMs = known === undefined || nowMs - known.lastMs > this.#limitMs ? nowMs : known.sinceMs;
    this.#shortages.set(table, { sinceMs, lastMs: nowMs });
    return nowMs - sinceMs < this.#limitMs;
  }

  renew(): void {
    this.#shortages.clear();
  }
}
