/**
 * How transactions tell a synchronous leader which records they read and change (replication/in-sync/sync-slot.ts).
 * A read of a record that has an unconfirmed change must wait for the confirmation, and other reads need not.
 * A record is named by its hash, which includes its database.
 */
export interface UnconfirmedWrites {
  noteRead(hash: number): void;
  /** Called at the commit, when the transaction's log entry has been appended. */
  noteWritten(hash: number): void;
  /** Called at the commit of a transaction that flushes or swaps databases. */
  noteReplaced(): void;
}
