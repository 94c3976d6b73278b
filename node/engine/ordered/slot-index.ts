/**
 * The in-memory part of a slot's ordered index: the index's state, and its unflushed entries. It belongs to one generation.
 * This object is closed and replaced when the index is switched on or off, and when the slot is emptied or reverted.
 *
 * Invariants
 * 1. Unless the index is being removed, `blocks` has every key whose existence, type or expiry has changed since the last flush.
 *    A newer block overrides an older block.
 * 2. Once a flush has frozen a block, further changes go to a new block.
 *    So the flush needs no copies of changed entries, as it does for cached records (`EarlyWrites`).
 */

import { assert } from "../../base/assert.ts";
import { INTERNAL_DATABASE } from "../../meta/tables/databases.ts";
import type { Generation } from "../format/key-codec.ts";
import { OVERLAY_DELETED, OVERLAY_WRITTEN, type OverlayEntry } from "../transactions/overlay-entry.ts";
import { type IndexState, NO_TYPE, type StoredRuns } from "./index-format.ts";
import type { IndexPiece } from "./index-piece.ts";
import { KeyBlock } from "./key-block.ts";
import type { ScanWaste } from "./merge-choice.ts";
import type { RunMerge, StepResult } from "./merge-step.ts";

/**
 * A cached piece is dropped after more than this many flushes.
 * To stay up to date, it must keep the changed keys of every flush in memory (`flushedSince`).
 */
const PIECE_FLUSHES = 2;

/** The unflushed changes of an ordered index, frozen for one flush. */
export interface FrozenIndex {
  readonly index: SlotIndex;
  readonly blocks: readonly KeyBlock[];
  /** The index's runs after this flush. Set when the flush is encoded. */
  runs: StoredRuns;
}

export interface SlotIndexDeps {
  /** The node's counter of dirty bytes. The index adds the size of its unflushed key blocks to it. */
  readonly dirty: { sizeBytes: number };
  readonly dropPiece: (piece: IndexPiece) => void;
}

export class SlotIndex implements IndexState {
  readonly generation: Generation;
  readonly isMaintained: boolean;
  buildFrom: Buffer | undefined;
  /** The runs that are stored in the database. */
  runs: StoredRuns;
  /** The unfinished merges of this index. A merge of older runs comes before a merge of newer runs. */
  readonly merges: RunMerge[] = [];
  /**
   * `moveCount` counts the merge steps whose write has begun, and `moving` is set during such a write.
   * PieceLoader uses both to detect reads that overlap with a merge step.
   */
  moveCount = 0;
  moving: Promise<void> | undefined;
  readonly waste: ScanWaste = { seekCount: 0, staleCount: 0 };
  /** Whether a flush has stored this index's phase in the database. IndexBuilder starts a build or removal only after that. */
  isStored = false;
  /**
   * Whether a flush has tried to store this index's state.
   * It stays true if the flush fails, because a failed batch may still be stored.
   */
  mayBeStored = false;
  /**
   * Set after a failed batch, when the runs in the database may differ from `runs`.
   * A flush that has already frozen this index then stores the phase `removing` instead of `runs`.
   */
  isDistrusted = false;
  /** The key at which the removal continues, so that the storage engine need not scan the earlier tombstones. */
  removeFrom: Buffer | undefined;
  /** While the index is being removed: the bytes that were deleted since the last compaction of its key range. */
  removedBytes = 0;
  blocks: KeyBlock[] = [];
  /** The pieces of this index that PieceLoader has cached or is reading, oldest first. */
  readonly pieces = new Set<IndexPiece>();
  readonly #deps: SlotIndexDeps;
  #frozenCount = 0;

  constructor(generation: Generation, state: IndexState, deps: SlotIndexDeps) {
    this.generation = generation;
    this.isMaintained = state.isMaintained;
    this.buildFrom = state.buildFrom;
    this.runs = state.runs;
    this.#deps = deps;
  }

  get isComplete(): boolean {
    return this.isMaintained && this.buildFrom === undefined;
  }

  /**
   * Updates the index for a record that a transaction is committing. Call it before the cache is updated.
   * `isDirty` says whether the record already had unflushed changes. Only then can its key be in `blocks` already.
   */
  noteChange(entry: OverlayEntry, isDirty: boolean): void {
    // The internal database is not indexed. FLUSHDB and SWAPDB never affect it, so its key space equals its database number.
    if (!this.isMaintained || entry.keyspace === INTERNAL_DATABASE) return;
    const isWritten = entry.state === OVERLAY_WRITTEN;
    if (!isWritten && !(entry.state === OVERLAY_DELETED && entry.existed)) return;
    const type = isWritten ? entry.type : NO_TYPE;
    const endMs = isWritten ? entry.endMs : 0;
    if (entry.existed && type === entry.oldType && endMs === entry.oldEndMs) return;
    if (isDirty && this.#update(entry, type, endMs)) return;
    this.#add(entry, type, endMs);
  }

  freeze(): FrozenIndex {
    assert(this.isMaintained || this.blocks.length === 0, "an index that is being removed takes no keys");
    for (const block of this.blocks) block.isFrozen = true;
    this.#frozenCount = this.blocks.length;
    return { index: this, blocks: [...this.blocks], runs: this.runs };
  }

  /** Unfreezes the blocks after a failed flush. */
  thaw(): void {
    for (const block of this.blocks) block.isFrozen = false;
    this.#frozenCount = 0;
  }

  /** Releases the frozen blocks after a flush has stored them. */
  settle(runs: StoredRuns): void {
    this.runs = runs;
    this.isStored = true;
    const flushed = this.#release(this.#frozenCount);
    assert(
      this.blocks[0]?.isFrozen !== true && flushed.every(({ isFrozen }) => isFrozen),
      "a flush releases exactly the blocks that it has written",
    );
    if (flushed.length === 0) return;
    for (const piece of this.pieces) {
      if (piece.slice !== undefined && ++piece.flushCount > PIECE_FLUSHES) this.#deps.dropPiece(piece);
      else piece.flushedSince.push(...flushed);
    }
  }

  /**
   * Makes reads of this index wait while a merge step's batch is being written.
   * `written` must not settle until `endMove` has been called, or this index has been closed.
   */
  beginMove(written: Promise<void>): void {
    assert(this.moving === undefined, "one step of a merge is written at a time");
    this.moveCount++;
    const end = () => {
      this.moving = undefined;
    };
    this.moving = written.then(end, end);
  }

  /**
   * Updates `runs` and `merges` after a merge step's batch was written.
   * `before` is the merge's state before the step. It is the last element of `merges`, unless this was the merge's first step.
   */
  endMove(before: RunMerge, { runs, merge }: StepResult): void {
    if (before.inputs[0] === this.runs.list[0]?.id || before.output === this.runs.list[0]?.id)
      this.waste.staleCount = 0;
    this.waste.seekCount = 0;
    this.runs = runs;
    if (this.merges.at(-1) === before) this.merges.pop();
    assert(!this.merges.includes(before), "the newest merge goes first");
    if (merge.inputs.length > 0) this.merges.push(merge);
  }

  /** Releases the blocks and pieces when the slot stops using this index. A running flush may still write the frozen blocks. */
  close(): void {
    this.#release(this.blocks.length);
    for (const piece of this.pieces) this.#deps.dropPiece(piece);
  }

  /** Updates the key's entry in an unfrozen block. Returns false if no unfrozen block has the key. */
  #update(entry: OverlayEntry, type: number, endMs: number): boolean {
    const { blocks } = this;
    for (let i = blocks.length - 1; i >= this.#frozenCount; i--) {
      const block = blocks[i] as KeyBlock;
      const at = block.find(entry);
      if (at < 0) continue;
      block.set(at, type, endMs);
      return true;
    }
    return false;
  }

  #add(entry: OverlayEntry, type: number, endMs: number): void {
    const { blocks } = this;
    if (blocks.length === this.#frozenCount || (blocks[blocks.length - 1] as KeyBlock).isFull)
      blocks.push(new KeyBlock());
    const last = blocks[blocks.length - 1] as KeyBlock;
    const bytesBefore = last.sizeBytes;
    last.set(last.add(entry), type, endMs);
    this.#deps.dirty.sizeBytes += last.sizeBytes - bytesBefore;
  }

  #release(count: number): readonly KeyBlock[] {
    const released = this.blocks.splice(0, count);
    this.#frozenCount = 0;
    for (const { sizeBytes } of released) this.#deps.dirty.sizeBytes -= sizeBytes;
    return released;
  }
}
