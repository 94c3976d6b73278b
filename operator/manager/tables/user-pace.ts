/**
 * Limits how fast one table's clients can change users. Each change rewrites the table's record and is an epoch for all nodes,
 * so a loop of ACL SETUSER would fill etcd with history. In memory only.
 */

import type { TableId } from "../../../node/meta/ids.ts";

/** What a change costs: a table gets 20 changes a second, or 200 kB of users. */
const CHANGE_MS = 50;
const BYTES_PER_MS = 200;
/** A table that was quiet may spend so much at once. */
const BURST_MS = 15_000;

export class UserPace {
  /** When each table has paid for its changes, in monotonic ms. */
  readonly #paidMs = new Map<TableId, number>();

  allows(table: TableId, nowMs: number): boolean {
    return (this.#paidMs.get(table) ?? nowMs) - nowMs < BURST_MS;
  }

  noteChange(table: TableId, sizeBytes: number, nowMs: number): void {
    for (const [other, paidMs] of this.#paidMs) if (paidMs <= nowMs) this.#paidMs.delete(other);
    this.#paidMs.set(table, (this.#paidMs.get(table) ?? nowMs) + CHANGE_MS + sizeBytes / BYTES_PER_MS);
  }
}
