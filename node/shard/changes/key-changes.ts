/** How a node learns what happens to the keys of the slots that it leads. It costs one test while nobody listens. */

import type { TableId } from "../../meta/ids.ts";
import { KeyLocks } from "../long-runs/key-locks.ts";
import type { SlotData } from "../slot-data.ts";

/** It is called in the middle of a command, so it only takes note. */
export interface KeyListener {
  /** Whether it wants to hear of the table. */
  listensTo(table: TableId): boolean;
  /** A key of any database was written, deleted, or removed after it had expired. One character is a byte. */
  onChanged(table: TableId, name: string): void;
  /** A database was emptied or swapped. */
  onFlushed(table: TableId): void;
  /** A slot may change without a word from now on, or has gone back: its leader stepped down, or a turn was undone. */
  onLost(table: TableId): void;
}

export class KeyChanges {
  listener: KeyListener | undefined;
  readonly locks = new KeyLocks();

  /** To be called before the slot's open transaction is committed. */
  noteCommit(table: TableId, data: SlotData): void {
    const { listener, locks } = this;
    if (locks.isAny) locks.noteCommit(table, data);
    if (!listener?.listensTo(table)) return;
    const areListed = data.visitTouched((buf, start, end) =>
      listener.onChanged(table, buf.toString("latin1", start, end)),
    );
    if (!areListed) listener.onFlushed(table);
  }

  /** An expired record of a slot that this node leads was removed. */
  noteExpired(table: TableId, key: Buffer): void {
    if (this.listener?.listensTo(table)) this.listener.onChanged(table, key.toString("latin1"));
  }
}
