/**
 * The in-memory part of the ordered index of one generation of a slot: the index's state, and its unflushed entries.
 * This object is closed and replaced when the index is switched on or off, and when the slot is emptied or reverted.
 *
 * Invariants
 * 1. While the index is maintained, `blocks` has every key whose existence, type or expiry has changed since the last flush.
 *    A newer block overrides an older block.
 * 2. Frozen blocks do not change. So unlike cached records, they need no saved copies (`EarlyWrites`).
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

/** A cached piece survives this many flushes. It keeps the keys of those flushes in memory. */
const PIECE_FLUSHES = 2;

/** What a flush writes of an index. */
export interface FrozenIndex {
  readonly index: SlotIndex;
  readonly blocks: readonly KeyBlock[];
  /** The index's runs after this flush. Set when the flush is encoded. */
  runs: StoredRuns;
}

export interface SlotIndexDeps {
  /** The node's unflushed bytes, which include the blocks. */
  readonly dirty: { sizeBytes: number };
  readonly dropPiece: (piece: IndexPiece) => void;
}

export class SlotIndex implements IndexState {
  readonly generation: Generation;
  readonly isMaintained: boolean;
  buildFrom: Buffer | undefined;
  /** The runs that are stored in the database. */
  runs: StoredRuns;
  /** The running merges, in the order of their runs. */
  readonly merges: RunMerge[] = [];
  /** Counts the batches that move entries between runs. `moving` is set while one is being written. */
  moveCount = 0;
  moving: Promise<void> | undefined;
  readonly waste: ScanWaste = { seekCount: 0, staleCount: 0 };
  /** Whether this state has been flushed. A build or removal begins only afterwards. */
  isStored = false;
  /** Whether this state was put into a batch. Even a failed batch may have reached the database. */
  mayBeStored = false;
  /**
   * Whether the stored runs may differ from `runs`. If so, a flush that is already frozen must not store `runs` as the index's
   * state.
   */
  isDistrusted = false;
  /** The key at which the removal continues, so that the storage engine need not scan the earlier tombstones. */
  removeFrom: Buffer | undefined;
  /** Bytes that the removal has deleted. */
  removedBytes = 0;
  blocks: KeyBlock[] = [];
  /** The pieces that are kept or being read, the oldest first. */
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
   * Records a commit's change of a record. Call it before the cache is updated.
   * `isDirty` says whether the record already had unflushed changes. If it had none, no block contains its key.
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

  /** Records that a merge step is being written. `written` settles after `endMove`, or after this index was closed. */
  beginMove(written: Promise<void>): void {
    assert(this.moving === undefined, "one step of a merge is written at a time");
    this.moveCount++;
    const end = () => {
      this.moving = undefined;
    };
    this.moving = written.then(end, end);
  }

  /**
   * Applies a merge step that has been stored. `before` is the merge before the step: either the last of `merges`, or a new
   * merge.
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
