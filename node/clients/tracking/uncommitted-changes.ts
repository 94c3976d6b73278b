/**
 * Keeps the invalidations of a consistent table until their changes are committed. One that left earlier could overtake the
 * held reply to a read of the old value, which the client would then keep.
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

  /** `notify` is called also if the commit fails, since the next leader may have the change. */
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
        // Behind all replies of the turn, but with the same commit: a writer must not be answered a turn earlier.
        turn.atEnd(() => (lapse === undefined ? notifyAll() : lapse.gate.holdForTable(table, notifyAll)));
      },
    });
  }
}
