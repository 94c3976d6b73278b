/**
 * Limits how fast one table's clients can change users. Each change rewrites the table's record and is an epoch for all nodes,
 * so a loop of ACL SETUSER would fill etcd with history. In memory only.
 */

import type { TableId } from "../../../node/meta/ids.ts";

/**
 * Each change of users costs `CHANGE_MS` of the table's time budget.
 * It costs 1 ms more for every `BYTES_PER_MS` bytes of user definitions. That allows 20 changes or 200 kB a second.
 */
const CHANGE_MS = 50;
const BYTES_PER_MS = 200;
/** The time budget that an idle table may spend in one burst. */
const BURST_MS = 15_000;

export class UserPace {
  /** For each table, the monotonic time at which its budget is fully refilled. */
  readonly #paidMs = new Map<TableId, number>();

  allows(table: TableId, nowMs: number): boolean {
    return (this.#paidMs.get(table) ?? nowMs) - nowMs < BURST_MS;
  }

  noteChange(table: TableId, sizeBytes: number, nowMs: number): void {
    for (const [other, paidMs] of this.#paidMs) if (paidMs <= nowMs) this.#paidMs.delete(other);
    this.#paidMs.set(table, (this.#paidMs.get(table) ?? nowMs) + CHANGE_MS + sizeBytes / BYTES_PER_MS);
  }
}
