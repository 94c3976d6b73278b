/**
 * In tables with `minInSyncReplicas`, tracks the multi-slot transactions that too few followers have acknowledged yet.
 * A later write counts as replicated only when all such earlier transactions are fully replicated.
 *
 * The reason is that a follower can have a transaction's entry in slot A but not in slot B, which is still being copied. In a
 * failover, the successor stops fetching at that incomplete transaction (replication/streams/group-gate.ts).
 * So it would lose the later writes to slot A, although the follower had acknowledged them.
 */

import type { TableView } from "../tables.ts";

/** The last index of a slot's log just after a write. */
export interface LogEnd {
  readonly slot: number;
  readonly index: number;
}

/** The unacknowledged multi-slot transactions of one turn. Once a table has MAX_BATCHES, its last batch also covers later turns. */
interface Batch {
  readonly firstTurn: number;
  /** Maps each slot that the transactions wrote to the log index that its followers must still acknowledge. */
  readonly ends: Map<number, number>;
}

/** The most batches of one table. At this limit, later turns are added to the last batch. */
export const MAX_BATCHES = 1024;

export class UnconfirmedGroups {
  readonly #batches = new Map<TableView, Batch[]>();

  add(table: TableView, turn: number, ends: readonly LogEnd[]): void {
    const batches = this.#batches.get(table) ?? [];
    this.#batches.set(table, batches);
    let batch = batches.at(-1);
    if (batch === undefined || (batch.firstTurn < turn && batches.length < MAX_BATCHES)) {
      batch = { firstTurn: turn, ends: new Map() };
      batches.push(batch);
    }
    for (const { slot, index } of ends) batch.ends.set(slot, Math.max(index, batch.ends.get(slot) ?? 0));
  }

  /** Drops the tracked log positions that satisfy `isSettled`, oldest first. In each table, it stops at the first that does not. */
  advance(isSettled: (table: TableView, end: LogEnd) => boolean): void {
    for (const [table, batches] of this.#batches) {
      const firstOpen = batches.findIndex(({ ends }) => {
        for (const [slot, index] of ends) {
          if (!isSettled(table, { slot, index })) return true;
          ends.delete(slot);
        }
        return false;
      });
      if (firstOpen < 0) this.#batches.delete(table);
      else batches.splice(0, firstOpen);
    }
  }

  /** Whether a write made in `turn` must wait for an unconfirmed transaction of the same or an earlier turn. */
  holdsUp(table: TableView, turn: number): boolean {
    return (this.#batches.get(table)?.[0]?.firstTurn ?? Number.POSITIVE_INFINITY) <= turn;
  }
}
