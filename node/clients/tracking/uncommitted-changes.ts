/**
 * Keeps the invalidations of a consistent table until their changes are committed. One that left earlier could overtake the
 * held reply to a read of the old value, which the client would then keep.
 */

import type { Calls } from "../../calls/calls.ts";
import type { TableId } from "../../meta/ids.ts";

export class UncommittedChanges {
  readonly #calls: Pick<Calls, "tables" | "turn">;
  /** Of the present turn. */
  readonly #due = new Map<TableId, (() => void)[]>();

  constructor(calls: Pick<Calls, "tables" | "turn">) {
    this.#calls = calls;
  }

  mustWait(table: TableId): boolean {
    return this.#calls.tables.get(table)?.isConsistent === true;
  }

  /** `tell` is called also if the commit fails, since the next leader may have the change. */
  add(table: TableId, tell: () => void): void {
    const known = this.#due.get(table);
    if (known !== undefined) {
      known.push(tell);
      return;
    }
    const due = [tell];
    const { turn } = this.#calls;
    this.#due.set(table, due);
    // One turn later, so that it is held behind all replies of this one.
    turn.atEnd(() => {
      this.#due.delete(table);
      turn.whenCommitted(table, () => {
        for (const one of due) one();
      });
    });
  }
}
