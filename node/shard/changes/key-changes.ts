/** Notifies a listener of changes to the keys of the slots that this node leads. Without a listener, it costs a single check. */

import type { TableId } from "../../meta/ids.ts";
import { KeyLocks } from "../long-runs/key-locks.ts";
import type { SlotData } from "../slot-data.ts";

/** Receives changes to keys. Its methods are called in the middle of a command, so they must do no more than record the change. */
export interface KeyListener {
  /** Whether the listener wants the changes of this table. */
  listensTo(table: TableId): boolean;
  /** A key of any database was written, deleted, or removed after it had expired. `name` has one character per byte. */
  onChanged(table: TableId, name: string): void;
  /** A database was emptied or swapped. */
  onFlushed(table: TableId): void;
  /** The table's keys may change without notification, because a slot's leader has stepped down or a turn was rolled back. */
  onLost(table: TableId): void;
}

export class KeyChanges {
  listener: KeyListener | undefined;
  readonly locks = new KeyLocks();

  /** Reports the open transaction's changed keys to the key locks and the listener. Call it just before the commit. */
  noteCommit(table: TableId, data: SlotData): void {
    const { listener, locks } = this;
    if (locks.isAny) locks.noteCommit(table, data);
    if (!listener?.listensTo(table)) return;
    const areListed = data.visitTouched((buf, start, end) =>
      listener.onChanged(table, buf.toString("latin1", start, end)),
    );
    if (!areListed) listener.onFlushed(table);
  }

  /** Notifies the listener that an expired key was removed from a slot that this node leads. */
  noteExpired(table: TableId, key: Buffer): void {
    if (this.listener?.listensTo(table)) this.listener.onChanged(table, key.toString("latin1"));
  }
}
