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
import type { PinSet } from "../engine/pins/pin-set.ts";
import type { SlotSpace } from "../engine/slot-space.ts";
import { MISS, type RecordNeed, type Transaction, View } from "../engine/transaction.ts";
import type { ValueDraft } from "../engine/transactions/value-draft.ts";
import type { RecordCopy, ValueSnapshot } from "../engine/transactions/value-snapshot.ts";
import type { DatabaseKey, ReplacedDatabases } from "../meta/tables/databases.ts";

/**
 * After this many cache misses without progress (misses/call-loads.ts), a command reads synchronously on the main thread, so that it
 * is sure to finish.
 */
export const MAX_MISSES = 32;
/** A small command misses this often before it pins its data. That is enough for a record and one path through its tree. */
export const UNPINNED_MISSES = 4;

/** A command or transaction whose arguments exceed this size cannot be logged. */
export const MAX_ENTRY_BYTES = MAX_BODY_BYTES - 1024 * 1024;
export const TOO_LARGE = "ERR the command is too large for the log";

/** The parameters of a transaction. One object is reused for many transactions. */
export interface TransactionStamp {
  readonly nowMs: number;
  readonly seed: number;
  readonly level: number;
  /** If true, reading uncached data may throw MISS. If false, the data is read synchronously from the database. */
  readonly mayMiss: boolean;
}

export interface SlotState extends AppliedPosition {
  readonly nowMs: number;
}

/** A transaction that stays open over many event-loop iterations. Meanwhile the slot may be read, but not changed. */
export interface LastingTransaction {
  /**
   * Makes this the slot's open transaction again, so that `tx`, `commit` and the other members of SlotData refer to it.
   * @param mayMiss whether records and pages may throw MISS. Otherwise only scans do while the database is open.
   */
  resume(mayMiss?: boolean): void;
  /** Call this after each command. It invalidates all Views that the command was given. */
  endCommand(): void;
  /** Loads the data for the last cache miss. */
  loadMissed(): Promise<void>;
}

export interface SlotData {
  readonly tx: Transaction;
  readonly space: SlotSpace;
  /** The number of keys outside the internal database, including expired keys that have not been removed yet. */
  readonly recordCount: number;
  /** A lower bound on the next expiry of a record that can be removed, in ms since 1970. 0 if it is not known yet. */
  readonly nextExpiryMs: number;
  /** The estimated size of the slot's keys and values. */
  readonly sizeBytes: number;
  /** The part of `sizeBytes` that may count records twice, until a sweep of the approximate slot corrects it. */
  readonly doubtfulBytes?: number;
  /** The slot's size as counted against a quota. Implementations omit it if `sizeBytes` already excludes deleted data. */
  readonly usedBytes?: number;
  /** Makes `usedBytes` exclude an estimate of the deleted data that has not been garbage-collected yet. */
  estimateDeletedBytes?(): void;
  /** Excludes the slot's stage (long-runs/stages.ts), which takes `sizeBytes`, from `usedBytes`. */
  discountStage?(sizeBytes: number): void;
  readonly hasInternalRecords?: boolean;
  /** The share of the ordered index that is built here, from 0 to 1. Undefined if the table has no ordered index. */
  readonly indexedShare?: number | undefined;
  readonly termEnds?: SlotRecord["termEnds"];
  /** @param isBeside whether another slot's transaction is already open. That transaction must end after this one. */
  begin(stamp: TransactionStamp, isBeside?: boolean): void;
  /** Begins a transaction that stays open over several turns. Rolling it back is safe, whatever has happened to the slot since. */
  beginLasting(stamp: TransactionStamp): LastingTransaction;
  /** Starts to prefetch a record into the cache. Returns false if that is not needed. In-memory implementations omit this method. */
  readAhead?(database: number, key: BufferRange, need: RecordNeed): boolean;
  /** Whether reads of the thread pool are pending while a transaction is open. `wouldMiss` is false without any. */
  readonly hasPendingReads?: boolean;
  /** Whether reading this key would throw MISS (see `OverlayTransaction.wouldMiss`). In-memory implementations omit this method. */
  wouldMiss?(key: BufferRange, need: RecordNeed): boolean;
  /** Returns the size of a cached record including its trees, or 0 if the record is not cached. */
  peekBytes?(database: number, key: BufferRange): number;
  /** Whether the transaction would change anything. */
  hasChanges(): boolean;
  /**
   * Visits the keys that the open transaction writes or deletes, except those in the internal database.
   * Returns false if that list is incomplete, because the transaction flushes or swaps the databases in `replaced`.
   */
  visitTouched(visit: (buf: Buffer, start: number, end: number, database: number) => void): boolean;
  readonly replaced: ReplacedDatabases;
  /** Commits the transaction, and advances the data's position to `state`, even if nothing changed. */
  commit(state: SlotState): void;
  rollback(): void;
  /** Rolls back after a MISS, and starts loading the missing data in the background. */
  rollbackMiss(): void;
  /** Resolves when the data for the last cache miss is loaded. */
  loaded(): Promise<void>;
  /** For a long read: returns a stable snapshot of the value of a record that has just been read. */
  openSnapshot(record: RecordCopy): ValueSnapshot;
  /** Opens a draft, in which a long write builds a key's new value without changing the slot. */
  openDraft(): ValueDraft;
  openPins(): PinSet;
  /** Whether uncached reads go to the thread pool because they are slow. */
  readonly isDiskSlow: boolean;
  /**
   * Backpressure for replays and long writes.
   * Returns a promise to wait for while too much data is unflushed, and otherwise undefined.
   */
  relief(): Promise<void> | undefined;
  /**
   * The highest log index whose effects may be in the database.
   * A flush that failed on a full disk counts too, because its data may reappear when the database is reopened.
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
