/**
 * Delays the invalidations of a consistent table until their changes are committed. An earlier invalidation could overtake a held
 * reply that contains the old value, and the client would then keep that value cached.
 */

import type { Calls } from "../../calls/calls.ts";
import type { Turn } from "../../calls/scheduling/turn.ts";
import type { TableId } from "../../meta/ids.ts";

interface Batch {
  /** The buffer of the turn in which the changes were made. */
  readonly turn: Turn["reply"];
  readonly due: (() => void)[];
}

export class UncommittedChanges {
  readonly #calls: Pick<Calls, "tables" | "turn">;
  readonly #batches = new Map<TableId, Batch>();

  constructor(calls: Pick<Calls, "tables" | "turn">) {
    this.#calls = calls;
  }

  mustWait(table: TableId): boolean {
    return this.#calls.tables.get(table)?.isConsistent === true;
  }

  /**
   * Calls `notify` once this turn's changes are committed. It is also called if the commit fails, because the next leader may
   * still have the change.
   */
  add(table: TableId, notify: () => void): void {
    const { turn } = this.#calls;
    const known = this.#batches.get(table);
    if (known?.turn === turn.reply) {
      known.due.push(notify);
      return;
    }
    const batch: Batch = { turn: turn.reply, due: [notify] };
    const notifyAll = (): void => {
      for (const one of batch.due) one();
    };
    this.#batches.set(table, batch);
    turn.join({
      onTurnEnd: (_reply, _error, lapse) => {
        if (this.#batches.get(table) === batch) this.#batches.delete(table);
        // Notify after all replies of this turn, but on the same commit.
        // The writer must not get its reply a turn before the invalidations are sent.
        turn.atEnd(() => (lapse === undefined ? notifyAll() : lapse.gate.holdForTable(table, notifyAll)));
      },
    });
  }
}
