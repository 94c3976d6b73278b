/**
 * Delays the invalidations of a consistent or synchronous table until their changes are committed. Replies wait for the commit too, and may
 * contain the old value. If an invalidation overtook such a reply, the client would keep the old value cached.
 */

import type { Calls } from "../../calls/calls.ts";
import type { Turn } from "../../calls/scheduling/turn.ts";
import type { TableId } from "../../meta/ids.ts";

interface Batch {
  /** Identifies the turn in which the changes were made, by that turn's reply buffer. */
  readonly turn: Turn["reply"];
  readonly due: (() => void)[];
}

export class UncommittedChanges {
  readonly #calls: Pick<Calls, "awaitsCommits" | "turn">;
  readonly #batches = new Map<TableId, Batch>();

  constructor(calls: Pick<Calls, "awaitsCommits" | "turn">) {
    this.#calls = calls;
  }

  mustWait(table: TableId): boolean {
    return this.#calls.awaitsCommits(table);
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
        // Send the invalidations after all replies of this turn. If the replies are held until a commit, hold the invalidations
        // for the same commit. Otherwise the writing client could get its reply a turn before they are sent.
        turn.atEnd(() => (lapse === undefined ? notifyAll() : lapse.gate.holdForCommit(table, notifyAll)));
      },
    });
  }
}
