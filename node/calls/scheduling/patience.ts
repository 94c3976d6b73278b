/**
 * Limits how long a table's calls wait during an outage, such as missing followers. All its calls share one short grace period.
 * They wait until it ends, and later calls are refused at once.
 * If each call had its own period, refusing a long pipeline would take minutes.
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

  /**
   * Records that a call of the table cannot be served now, and returns whether the call should still wait. Calls wait only during
   * the first `limitMs` of an outage. After `limitMs` without any such call, the next one starts a new outage.
   */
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
