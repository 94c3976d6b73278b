/**
 * The interface to one slot's data: its transactions, and the log position that the data has reached.
 * engine-slot-data.ts implements it.
 *
 * Invariants
 * 1. Each `begin` is followed by `commit` or `rollback`. Only one transaction is open at a time, except that readers may run
 *    beside a lasting transaction.
 * 2. After `commit(state)`, the data is exactly the result of the log up to the entry `state`.
 */

import type { BufferRange } from "../base/bytes/bytes.ts";
import { MAX_BODY_BYTES } from "../binlog/segment.ts";
import type { AppliedPosition, SlotRecord } from "../engine/format/slot-record.ts";
import { MISS, type Transaction, View } from "../engine/transaction.ts";
import type { ValueDraft } from "../engine/transactions/value-draft.ts";
import type { RecordCopy, ValueSnapshot } from "../engine/transactions/value-snapshot.ts";
import type { DatabaseKey, ReplacedDatabases } from "../meta/tables/databases.ts";

/**
 * After this many cache misses, a command reads synchronously on the main thread, so that it is sure to finish.
 * By then, a scan has prefetched about 200 MB.
 */
export const MAX_MISSES = 32;

/** A command or transaction whose arguments exceed this size cannot be logged. */
export const MAX_ENTRY_BYTES = MAX_BODY_BYTES - 1024 * 1024;
export const TOO_LARGE = "ERR the command is too large for the log";

/** The parameters of a transaction. One object is reused for many transactions. */
export interface TransactionStamp {
  readonly nowMs: number;
  readonly seed: number;
  readonly level: number;
  /** Whether a read of what is not cached may throw MISS; else it reads on this thread. */
  readonly mayMiss: boolean;
}

export interface SlotState extends AppliedPosition {
  readonly nowMs: number;
}

/** A transaction that stays open over many event-loop iterations. Meanwhile the slot may be read, but not changed. */
export interface LastingTransaction {
  /** Makes this the slot's open transaction again, so that `tx`, `commit` and the other members of SlotData refer to it. */
  resume(): void;
  /** Call this after each command. It invalidates all Views that the command was given. */
  endCommand(): void;
  /** Resolves when what the last MISS needed has been read. Only scans miss, unless the database is closed. */
  loadMissed(): Promise<void>;
}

export interface SlotData {
  readonly tx: Transaction;
  /** Records of the databases that clients see, expired ones that are not collected yet included. */
  readonly recordCount: number;
  /** No record that can be removed expires before this; 0 where that is not known yet. Milliseconds since 1970. */
  readonly nextExpiryMs: number;
  /** The estimated size of the slot's keys and values. */
  readonly sizeBytes: number;
  /** See `SlotSpace.usedBytes`. Absent if deleted data is subtracted from `sizeBytes` at once. */
  readonly usedBytes?: number;
  /** From now on, `usedBytes` leaves out deleted data before the collector has removed them. */
  estimateDeletedBytes?(): void;
  /** Excludes the slot's stage (long-runs/stages.ts), which takes `sizeBytes`, from `usedBytes`. */
  discountStage?(sizeBytes: number): void;
  readonly hasInternalRecords?: boolean;
  /** The share of the ordered index that is built here, from 0 to 1. Undefined if the table has no ordered index. */
  readonly indexedShare?: number | undefined;
  readonly termEnds?: SlotRecord["termEnds"];
  /** @param isBeside whether another slot's transaction is already open. That transaction must end after this one. */
  begin(stamp: TransactionStamp, isBeside?: boolean): void;
  /** As `begin`. The transaction can be rolled back whatever has happened to the slot since. */
  beginLasting(stamp: TransactionStamp): LastingTransaction;
  /** See Engine.readAhead. Absent where all data are in memory. */
  readAhead?(database: number, key: BufferRange): boolean;
  /** See OverlayTransaction.wouldMiss. Absent where all data are in memory. */
  wouldMiss?(buf: Buffer, start: number, end: number): boolean;
  /** See RecordSampler.peekBytes. */
  peekBytes?(database: number, key: BufferRange): number;
  /** Whether the transaction would change anything. */
  hasChanges(): boolean;
  /**
   * Visits the keys of records that the open transaction writes or deletes, but none of the internal database.
   * Returns false where it also flushes or swaps databases, which `replaced` names.
   */
  visitTouched(visit: (buf: Buffer, start: number, end: number, database: number) => void): boolean;
  readonly replaced: ReplacedDatabases;
  /** Commits the transaction, and advances the data's position to `state`, even if nothing changed. */
  commit(state: SlotState): void;
  rollback(): void;
  /** Rolls back after a MISS, and starts loading the missing data in the background. */
  rollbackMiss(): void;
  /** Resolves when what the last MISS needed has been read. */
  loaded(): Promise<void>;
  /** For a long read: returns a stable snapshot of the value of a record that has just been read. */
  openSnapshot(record: RecordCopy): ValueSnapshot;
  /** For a long write: a place in which a value is built beside the slot. */
  openDraft(): ValueDraft;
  /**
   * Backpressure for replays and long writes. Returns a promise to wait for while too much data is unflushed, and otherwise
   * undefined.
   */
  relief(): Promise<void> | undefined;
  /**
   * The highest index that the database may have. It includes a flush that failed on a full disk, which may reappear when the
   * database is reopened.
   */
  readonly storedIndex: number;
  /**
   * Drops the unflushed changes, unless the database is past the index `limit`. Resolves to the data's resulting position.
   * No transaction may run meanwhile.
   */
  dropUnflushed(limit: number): Promise<SlotState>;
  /** Deletes the pages that an unfinished flush has written. Call it before their entries are cut from the log. */
  dropPagesAhead?(): Promise<void>;
}

/** A copy of the value of a key's record, whatever its expiry. */
export function copyRecord(tx: Transaction, key: Buffer): Buffer | undefined {
  const view = new View();
  return tx.readRecord(key, 0, key.length, view) ? Buffer.from(view.buf.subarray(view.start, view.end)) : undefined;
}

/** Like `copyRecord`, but in its own transaction and with a synchronous read. Returns MISS only while the database is closed. */
export function peekRecord(
  data: SlotData,
  { database, key }: DatabaseKey,
  nowMs: number,
): Buffer | undefined | typeof MISS {
  data.begin({ nowMs, seed: 0, level: 1, mayMiss: false });
  try {
    data.tx.database = database;
    return copyRecord(data.tx, key);
  } catch (thrown) {
    if (thrown !== MISS) throw thrown;
    return MISS;
  } finally {
    data.rollback();
  }
}
