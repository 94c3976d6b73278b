/**
 * One slot's data in the engine: its transactions, and the log position that the data has reached.
 *
 * Invariants
 * 1. Each `begin` is followed by `commit` or `rollback`. Only one transaction is open at a time, except that readers may run
 *    beside a lasting transaction.
 * 2. After `commit(state)`, the data is exactly the result of the log up to the entry `state`.
 */

import type { BufferRange } from "../base/bytes/bytes.ts";
import { nextTurn } from "../base/clock.ts";
import type { WorkKind } from "../base/time/work-kinds.ts";
import { MAX_BODY_BYTES } from "../binlog/segment.ts";
import { DeadBytes } from "../engine/cleanup/dead-bytes.ts";
import type { Engine } from "../engine/engine.ts";
import type { AppliedPosition, SlotRecord } from "../engine/format/slot-record.ts";
import type { PinSet } from "../engine/pins/pin-set.ts";
import type { WantedRecord } from "../engine/reads/read-path.ts";
import type { SlotSpace } from "../engine/slot-space.ts";
import { MISS, type RecordNeed, type Transaction, View } from "../engine/transaction.ts";
import type { Loads, MissPins } from "../engine/transactions/loads.ts";
import type { OverlayTransaction } from "../engine/transactions/overlay-transaction.ts";
import type { ValueDraft } from "../engine/transactions/value-draft.ts";
import type { RecordCopy, ValueSnapshot } from "../engine/transactions/value-snapshot.ts";
import { hasReplayRule } from "../meta/replay-rules.ts";
import type { DatabaseKey, ReplacedDatabases } from "../meta/tables/databases.ts";
import { INTERNAL_DATABASE } from "../meta/tables/databases.ts";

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

/** The outcome of an attempt that needs uncached data. Nothing has happened, and the caller may try again once `loaded` resolves. */
export interface Miss {
  readonly loaded: Promise<void>;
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
  /** Loads the data for the last cache miss, and pins it in `pins`. */
  loadMissed(pins?: MissPins): Promise<void>;
}

export class SlotData {
  readonly space: SlotSpace;
  /** The engine's shared transaction. It belongs to this slot only from `begin` until the commit or rollback. */
  tx: OverlayTransaction = undefined as never;
  readonly #engine: Engine;
  #level = 1;

  constructor(engine: Engine, space: SlotSpace) {
    this.#engine = engine;
    this.space = space;
  }

  /** The number of keys outside the internal database, including expired keys that have not been removed yet. */
  get recordCount(): number {
    return this.space.databases?.visibleCount ?? this.space.keyCount;
  }

  /** A lower bound on the next expiry of a record that can be removed, in ms since 1970. 0 if it is not known yet. */
  get nextExpiryMs(): number {
    return Math.min(this.space.nextExpiryMs, this.space.searchedExpiryMs, this.space.dirtyExpiryMs);
  }

  /** The estimated size of the slot's keys and values. */
  get sizeBytes(): number {
    return this.space.sizeBytes;
  }

  /** The part of `sizeBytes` that may count records twice, until a sweep of the approximate slot corrects it. */
  get doubtfulBytes(): number {
    return this.space.approximation?.blindBytes ?? 0;
  }

  /** The slot's size as counted against a quota. */
  get usedBytes(): number {
    return this.space.usedBytes;
  }

  /** Makes `usedBytes` exclude an estimate of the deleted data that has not been garbage-collected yet. */
  estimateDeletedBytes(): void {
    this.space.deadBytes ??= new DeadBytes();
  }

  /** Excludes the slot's stage (long-runs/stages.ts), which takes `sizeBytes`, from `usedBytes`. */
  discountStage(sizeBytes: number): void {
    this.space.stagedBytes = sizeBytes;
  }

  get hasInternalRecords(): boolean {
    return (this.space.databases?.keyCounts[INTERNAL_DATABASE] ?? 0) > 0;
  }

  /** The share of the ordered index that is built here, from 0 to 1. Undefined if the table has no ordered index. */
  get indexedShare(): number | undefined {
    return this.space.isIndexWanted ? this.space.indexedShare : undefined;
  }

  get termEnds(): SlotRecord["termEnds"] {
    return this.space.termEnds;
  }

  /** The log position and time of the last entry that was applied to the data. */
  get state(): SlotState {
    const { appliedIndex, appliedTerm, appliedCrc, nowMs } = this.space;
    return { index: appliedIndex, term: appliedTerm, crc: appliedCrc, nowMs };
  }

  /** @param loads the loads of a command that has its own. */
  begin(stamp: TransactionStamp, loads?: Loads): void {
    this.#open(this.#engine.begin(this.space, stamp.nowMs, stamp.seed), stamp);
    if (loads !== undefined) this.tx.loads = loads;
  }

  /** Begins a transaction while another slot's is open. It shares that one's loads, and must end before it. */
  beginBeside(stamp: TransactionStamp): void {
    this.#open(this.#engine.beginBeside(this.space, stamp.nowMs, stamp.seed), stamp);
  }

  #open(tx: OverlayTransaction, stamp: TransactionStamp): void {
    this.#level = stamp.level;
    this.tx = tx;
    if (!stamp.mayMiss) tx.readSynchronously();
  }

  /** Begins a transaction that stays open over several turns. Rolling it back is safe, whatever has happened to the slot since. */
  beginLasting({ nowMs, seed, level }: TransactionStamp, loads: Loads): LastingTransaction {
    const tx = this.#engine.beginLasting(this.space, nowMs, seed);
    tx.loads = loads;
    const resume = (mayMiss = false) => {
      tx.readSynchronously(!mayMiss);
      this.#level = level;
      this.tx = tx;
    };
    resume();
    return { resume, endCommand: () => tx.endCommand(), loadMissed: (pins) => tx.loadMissed(pins) };
  }

  /** Starts to prefetch a record into the cache. Returns false if that is not needed. */
  readAhead({ database, key, need }: Omit<WantedRecord, "space">, kind: WorkKind = "command"): boolean {
    return this.#engine.readAhead({ space: this.space, database, key, need }, kind);
  }

  /** Whether reads of the thread pool are pending while a transaction is open. `wouldMiss` is false without any. */
  get hasPendingReads(): boolean {
    return this.tx.hasPendingReads;
  }

  /** Whether reading this key would throw MISS (see `OverlayTransaction.wouldMiss`). */
  wouldMiss(key: BufferRange, need: RecordNeed): boolean {
    return this.tx.wouldMiss(key, need);
  }

  /** Returns the size of a cached record including its trees, or 0 if the record is not cached. */
  peekBytes(database: number, key: BufferRange): number {
    return this.#engine.sampler.peekBytes(this.space, database, key);
  }

  /** Whether the transaction would change anything. */
  hasChanges(): boolean {
    return this.tx.hasWrites;
  }

  /**
   * Visits the keys that the open transaction writes or deletes, except those in the internal database.
   * Returns false if that list is incomplete, because the transaction flushes or swaps the databases in `replaced`.
   */
  visitTouched(visit: (buf: Buffer, start: number, end: number, database: number) => void): boolean {
    this.tx.forEachTouched(visit);
    return (this.replaced.flushed | this.replaced.swapped) === 0;
  }

  get replaced(): ReplacedDatabases {
    return this.tx.replaced;
  }

  /** Commits the transaction, and advances the data's position to `state`, even if nothing changed. */
  commit(state: SlotState): void {
    const hasChanged = this.tx.commit();
    if (state.term !== this.space.appliedTerm && (hasReplayRule(this.#level, "termEnds") || this.termEnds))
      this.space.endTerm();
    this.space.setApplied(state.index, state.term, state.crc);
    this.space.advanceTime(state.nowMs);
    if (!hasChanged) this.#engine.noteApplied(this.space);
  }

  rollback(): void {
    this.tx.rollback();
  }

  /** Rolls back after a MISS, and starts loading the missing data. Resolves when the transaction may be tried again. */
  rollbackMiss(): Promise<void> {
    this.tx.rollback();
    // Ignore a failed background read. The command is retried, and gets the error once it falls back to a synchronous read.
    // Delay the retry until the next turn, so that a read that keeps failing cannot starve other work.
    return this.tx.loadMissed().catch(nextTurn);
  }

  /** For a long read: returns a stable snapshot of the value of a record that has just been read. */
  openSnapshot(record: RecordCopy): ValueSnapshot {
    return this.#engine.openSnapshot(this.space, record);
  }

  /** Opens a draft, in which a long write builds a key's new value without changing the slot. */
  openDraft(): ValueDraft {
    return this.#engine.openDraft(this.space);
  }

  openPins(): PinSet {
    return this.#engine.openPins();
  }

  /** Whether uncached reads go to the thread pool because they are slow. */
  get isDiskRemote(): boolean {
    return this.#engine.isDiskRemote;
  }

  /**
   * Backpressure for replays and long writes.
   * Returns a promise to wait for while too much data is unflushed, and otherwise undefined.
   */
  relief(): Promise<void> | undefined {
    return this.#engine.flusher.relief();
  }

  /**
   * The highest log index whose effects may be in the database.
   * A flush that failed on a full disk counts too, because its data may reappear when the database is reopened.
   */
  get storedIndex(): number {
    return this.#engine.recovery.storedIndex(this.space);
  }

  /** Deletes the pages that an unfinished flush has written. Call it before their entries are cut from the log. */
  dropPagesAhead(): Promise<void> {
    return this.#engine.dropPagesAhead(this.space);
  }

  /**
   * Drops the unflushed changes, unless the database is past the index `limit`. Resolves to the data's resulting position.
   * No transaction may run meanwhile.
   */
  async dropUnflushed(limit: number): Promise<SlotState> {
    await this.#engine.revert(this.space, limit);
    return this.state;
  }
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
  { nowMs, loads }: { readonly nowMs: number; readonly loads?: Loads },
): Buffer | undefined | typeof MISS {
  data.begin({ nowMs, seed: 0, level: 1, mayMiss: false }, loads);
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
