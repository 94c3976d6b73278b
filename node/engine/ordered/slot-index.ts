/**
 * The ordered index of one generation of a slot, as this process knows it: its state, and the entries that the database lacks.
 * Switching the index off or on, emptying the slot and reverting it all close this object and make another.
 *
 * Invariants
 * 1. While it is maintained, `blocks` has every key whose existence, type or end has changed since the last flush.
 *    A later block overrides an earlier one.
 * 2. Frozen blocks do not change. So the index needs no early writes, as cached records do.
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

/** A piece that was read outlives so many flushes, whose keys it keeps in memory. */
const PIECE_FLUSHES = 2;

/** What a flush writes of an index. */
export interface FrozenIndex {
  readonly index: SlotIndex;
  readonly blocks: readonly KeyBlock[];
  /** What the index has with this flush. Set when the flush is encoded. */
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
  /** What the database has. */
  runs: StoredRuns;
  /** The running merges, in the order of their runs. */
  readonly merges: RunMerge[] = [];
  /** Counts the batches that move entries between runs. `moving` is set while one is being written. */
  moveCount = 0;
  moving: Promise<void> | undefined;
  readonly waste: ScanWaste = { seekCount: 0, staleCount: 0 };
  /** Whether the database has this state. No build or removal begins before. */
  isStored = false;
  /** Whether a batch with this state was given to the database. One that was refused may be there nevertheless. */
  mayBeStored = false;
  /** Whether the database may have other runs than `runs`. A flush that was frozen before must not store them. */
  isDistrusted = false;
  /** Where the removal goes on: the storage engine would walk over all that was deleted before. */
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
   * Takes in what a commit does to a record, before the cache does.
   * @param isDirty whether the record was unflushed already. If not, no block has its key.
   */
  noteChange(entry: OverlayEntry, isDirty: boolean): void {
    // The internal database is never flushed or swapped, so it keeps the key space of its own number.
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

  /** What was frozen could not be written. */
  thaw(): void {
    for (const block of this.blocks) block.isFrozen = false;
    this.#frozenCount = 0;
  }

  /** The database has what was frozen. */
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

  /** A step of a merge is being written. `written` settles after `endMove`, or after this index was closed. */
  beginMove(written: Promise<void>): void {
    assert(this.moving === undefined, "one step of a merge is written at a time");
    this.moveCount++;
    const end = () => {
      this.moving = undefined;
    };
    this.moving = written.then(end, end);
  }

  /** The database has a step of `before`, which is the last merge or a new one. */
  endMove(before: RunMerge, { runs, merge }: StepResult): void {
    if (before.inputs[0] === this.runs.list[0]?.id || before.output === this.runs.list[0]?.id)
      this.waste.staleCount = 0;
    this.waste.seekCount = 0;
    this.runs = runs;
    if (this.merges.at(-1) === before) this.merges.pop();
    assert(!this.merges.includes(before), "the newest merge goes first");
    if (merge.inputs.length > 0) this.merges.push(merge);
  }

  /** It is the slot's index no longer. What a flush has frozen of it may still be written. */
  close(): void {
    this.#release(this.blocks.length);
    for (const piece of this.pieces) this.#deps.dropPiece(piece);
  }

  /** False if no block that may change has the key. */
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
