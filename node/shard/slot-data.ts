/**
 * The data of one slot as its replica works with it: one transaction at a time, and the position that the data is at.
 * The engine stands behind it (engine-slot-data.ts).
 *
 * Invariants
 * 1. `begin` and then `commit` or `rollback`; never two transactions at once, but for readers beside a lasting one.
 * 2. After `commit` the data is the state behind the entry of that position, and no other.
 */

import type { BufferRange } from "../base/bytes/bytes.ts";
import { MAX_BODY_BYTES } from "../binlog/segment.ts";
import type { AppliedPosition, SlotRecord } from "../engine/format/slot-record.ts";
import { MISS, type Transaction, View } from "../engine/transaction.ts";
import type { ValueDraft } from "../engine/transactions/value-draft.ts";
import type { RecordCopy, ValueSnapshot } from "../engine/transactions/value-snapshot.ts";
import type { DatabaseKey, ReplacedDatabases } from "../meta/tables/databases.ts";

/**
 * After this many misses of one command it reads on the main thread, so that it ends. By then a walk has read
 * ahead some 200 MB.
 */
export const MAX_MISSES = 32;

/** A command or transaction whose arguments take more cannot be logged. */
export const MAX_ENTRY_BYTES = MAX_BODY_BYTES - 1024 * 1024;
export const TOO_LARGE = "ERR the command is too large for the log";

/** What a transaction is begun with. One object is reused. */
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
  /** Makes it the slot's open transaction again, for `tx`, `commit` and the other methods of SlotData. */
  resume(): void;
  /** A command has ended, and with it all Views that it was given. */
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
  /** Keys and values, estimated. */
  readonly sizeBytes: number;
  /** See SlotSpace. Absent where deleted data leaves `sizeBytes` at once. */
  readonly usedBytes?: number;
  /** From now on, `usedBytes` leaves out deleted data before the collector has removed them. */
  estimateDeletedBytes?(): void;
  /** From now on, `usedBytes` leaves out so many bytes, which the slot's stage takes (long-runs/stages.ts). */
  discountStage?(sizeBytes: number): void;
  readonly hasInternalRecords?: boolean;
  /** Undefined unless the slot's table has an ordered index: how much of it is built here, from 0 to 1. */
  readonly indexedShare?: number | undefined;
  readonly termEnds?: SlotRecord["termEnds"];
  /** @param isBeside the transaction of another slot is open, and ends after this one. */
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
  /** Keeps the changes; the data is at `state` from now on. Also without changes. */
  commit(state: SlotState): void;
  rollback(): void;
  /** As `rollback`, after MISS: what it needed is read in the background from now on. */
  rollbackMiss(): void;
  /** Resolves when what the last MISS needed has been read. */
  loaded(): Promise<void>;
  /** For a long read: holds the value of a record that was read just now as it is. */
  openSnapshot(record: RecordCopy): ValueSnapshot;
  /** For a long write: a place in which a value is built beside the slot. */
  openDraft(): ValueDraft;
  /** What a replay or a long write waits for before it goes on, while too much waits for the database; undefined: nothing. */
  relief(): Promise<void> | undefined;
  /** The highest index that the database has, or may have at its next opening: a full disk refused it. */
  readonly storedIndex: number;
  /**
   * Drops what the database does not have, unless it goes beyond `limit`; answers the state that the data is at then.
   * No transaction meanwhile.
   */
  dropUnflushed(limit: number): Promise<SlotState>;
  /** Entries are about to be cut from the log: deletes what a flush that never ended has written for them. */
  dropPagesAhead?(): Promise<void>;
}

/** A copy of the value of a key's record, whatever its expiry. */
export function copyRecord(tx: Transaction, key: Buffer): Buffer | undefined {
  const view = new View();
  return tx.readRecord(key, 0, key.length, view) ? Buffer.from(view.buf.subarray(view.start, view.end)) : undefined;
}

/** The same in a transaction of its own, read on this thread. Answers MISS only while the database is closed. */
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
