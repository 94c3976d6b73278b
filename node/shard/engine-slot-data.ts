/** Implements SlotData on the engine, with one slot's SlotSpace and the engine's shared transaction. */

import type { BufferRange } from "../base/bytes/bytes.ts";
import { nextTurn } from "../base/clock.ts";
import { DeadBytes } from "../engine/cleanup/dead-bytes.ts";
import type { Engine } from "../engine/engine.ts";
import type { PinSet } from "../engine/pins/pin-set.ts";
import type { SlotSpace } from "../engine/slot-space.ts";
import type { RecordNeed } from "../engine/transaction.ts";
import type { OverlayTransaction } from "../engine/transactions/overlay-transaction.ts";
import type { ValueDraft } from "../engine/transactions/value-draft.ts";
import type { RecordCopy, ValueSnapshot } from "../engine/transactions/value-snapshot.ts";
import { hasReplayRule } from "../meta/replay-rules.ts";
import { INTERNAL_DATABASE } from "../meta/tables/databases.ts";
import type { LastingTransaction, SlotData, SlotState, TransactionStamp } from "./slot-data.ts";

export class EngineSlotData implements SlotData {
  readonly space: SlotSpace;
  /** The engine's shared transaction. It belongs to this slot only from `begin` until the commit or rollback. */
  tx: OverlayTransaction = undefined as never;
  readonly #engine: Engine;
  #loading: Promise<void> = Promise.resolve();
  #level = 1;

  constructor(engine: Engine, space: SlotSpace) {
    this.#engine = engine;
    this.space = space;
  }

  get recordCount(): number {
    return this.space.databases?.visibleCount ?? this.space.keyCount;
  }

  get nextExpiryMs(): number {
    return Math.min(this.space.nextExpiryMs, this.space.searchedExpiryMs, this.space.dirtyExpiryMs);
  }

  get sizeBytes(): number {
    return this.space.sizeBytes;
  }

  get doubtfulBytes(): number {
    return this.space.approximation?.blindBytes ?? 0;
  }

  get usedBytes(): number {
    return this.space.usedBytes;
  }

  estimateDeletedBytes(): void {
    this.space.deadBytes ??= new DeadBytes();
  }

  discountStage(sizeBytes: number): void {
    this.space.stagedBytes = sizeBytes;
  }

  get hasInternalRecords(): boolean {
    return (this.space.databases?.keyCounts[INTERNAL_DATABASE] ?? 0) > 0;
  }

  get indexedShare(): number | undefined {
    return this.space.isIndexWanted ? this.space.indexedShare : undefined;
  }

  get termEnds(): SlotData["termEnds"] {
    return this.space.termEnds;
  }

  /** The log position and time of the last entry that was applied to the data. */
  get state(): SlotState {
    const { appliedIndex, appliedTerm, appliedCrc, nowMs } = this.space;
    return { index: appliedIndex, term: appliedTerm, crc: appliedCrc, nowMs };
  }

  begin(stamp: TransactionStamp, isBeside = false): void {
    this.#level = stamp.level;
    this.tx = isBeside
      ? this.#engine.beginBeside(this.space, stamp.nowMs, stamp.seed)
      : this.#engine.begin(this.space, stamp.nowMs, stamp.seed);
    if (!stamp.mayMiss) this.tx.readSynchronously();
  }

  beginLasting({ nowMs, seed, level }: TransactionStamp): LastingTransaction {
    const tx = this.#engine.beginLasting(this.space, nowMs, seed);
    const resume = (mayMiss = false) => {
      tx.readSynchronously(!mayMiss);
      this.#level = level;
      this.tx = tx;
    };
    resume();
    return { resume, endCommand: () => tx.endCommand(), loadMissed: () => tx.loadMissed() };
  }

  readAhead(database: number, key: BufferRange, need: RecordNeed): boolean {
    return this.#engine.readAhead({ space: this.space, database, key, need });
  }

  get hasPendingReads(): boolean {
    return this.tx.hasPendingReads;
  }

  wouldMiss(key: BufferRange, need: RecordNeed): boolean {
    return this.tx.wouldMiss(key, need);
  }

  peekBytes(database: number, key: BufferRange): number {
    return this.#engine.sampler.peekBytes(this.space, database, key);
  }

  hasChanges(): boolean {
    return this.tx.hasWrites;
  }

  visitTouched(visit: (buf: Buffer, start: number, end: number, database: number) => void): boolean {
    this.tx.forEachTouched(visit);
    return (this.replaced.flushed | this.replaced.swapped) === 0;
  }

  get replaced(): SlotData["replaced"] {
    return this.tx.replaced;
  }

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

  rollbackMiss(): void {
    this.tx.rollback();
    // Ignore a failed background read. The command is retried, and gets the error once it falls back to a synchronous read.
    // Delay the retry until the next turn, so that a read that keeps failing cannot starve other work.
    this.#loading = this.tx.loadMissed().catch(nextTurn);
  }

  loaded(): Promise<void> {
    return this.#loading;
  }

  openSnapshot(record: RecordCopy): ValueSnapshot {
    return this.#engine.openSnapshot(this.space, record);
  }

  openDraft(): ValueDraft {
    return this.#engine.openDraft(this.space);
  }

  openPins(): PinSet {
    return this.#engine.openPins();
  }

  get isDiskSlow(): boolean {
    return this.#engine.isDiskSlow;
  }

  relief(): Promise<void> | undefined {
    return this.#engine.flusher.relief();
  }

  get storedIndex(): number {
    return this.#engine.flusher.storedIndex(this.space);
  }

  dropPagesAhead(): Promise<void> {
    return this.#engine.dropPagesAhead(this.space);
  }

  async dropUnflushed(limit: number): Promise<SlotState> {
    await this.#engine.revert(this.space, limit);
    return this.state;
  }
}
