/**
 * Remembers the quota changes that are held back until a user confirms them, so that the status can show them. In memory only.
 * The table's owner (the operator or `pika up`) reports such a change every few seconds. The entry expires when the reports stop.
 */

import type { Clock } from "../../../node/base/clock.ts";
import type { TableId } from "../../../node/meta/ids.ts";
import type { HeldQuota } from "../../../node/meta/reports/quota-report.ts";

const VALID_MS = 60_000;

export class HeldQuotaBook {
  readonly #clock: Clock;
  readonly #reports = new Map<TableId, { readonly held: HeldQuota; readonly untilMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Records `held`, the table's quota change that waits for a user's confirmation. Undefined clears the record.
   * Called for each accepted PUT of a table.
   */
  record(table: TableId, held: HeldQuota | undefined): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [id, { untilMs }] of this.#reports) if (untilMs <= nowMs) this.#reports.delete(id);
    if (held === undefined) this.#reports.delete(table);
    else this.#reports.set(table, { held, untilMs: nowMs + VALID_MS });
  }

  of(table: TableId): HeldQuota | undefined {
    const report = this.#reports.get(table);
    return report !== undefined && this.#clock.monotonicMs() < report.untilMs ? report.held : undefined;
  }
}
