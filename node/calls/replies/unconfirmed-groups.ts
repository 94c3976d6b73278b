/**
 * Transactions over several slots that too few followers have, in tables with `minInSyncReplicas`.
 *
 * A follower may acknowledge one part of a transaction and lack another, while that slot is being copied. A successor stops
 * fetching before such a part (replication/streams/group-gate.ts), and loses all that lies behind it. So a write counts as
 * replicated only when all parts of the transactions before it are.
 */

import type { TableView } from "../tables.ts";

/** Where a slot's log ends behind a write. */
export interface LogEnd {
  readonly slot: number;
  readonly index: number;
}

/** The transactions of one turn, or of several in a row. */
interface Batch {
  readonly firstTurn: number;
  /** The index that each slot's followers have yet to reach. */
  readonly ends: Map<number, number>;
}

/** Beyond so many, a table's last batch takes the later turns too. */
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

  /** Forgets the oldest ends, up to the first that is not settled. */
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

  /** Whether a write of that turn must wait for one of them. */
  holdsUp(table: TableView, turn: number): boolean {
    return (this.#batches.get(table)?.[0]?.firstTurn ?? Number.POSITIVE_INFINITY) <= turn;
  }
}
