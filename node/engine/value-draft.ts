/**
 * ValueDraft: a place beside a slot in which one key's next value is built by many small transactions. Its pages lie in the
 * cache under a generation of their own, which no command sees and which is never flushed. At the end they become the slot's
 * by a change of their keys, without a copy.
 *
 * Invariants
 * 1. Pages that the draft has not changed are read from the slot, so its owner gives it up once the key changes there.
 * 2. New trees get their ids from the transaction that commits the draft: the ids that the command would get in one go.
 */

import { readU32, readU48, writeU48 } from "../base/bytes.ts";
import { FLAG_PAGE, PageKey } from "./cache-entry.ts";
import type { OverlayTransaction } from "./overlay-transaction.ts";
import type { RecordCache } from "./record-cache.ts";
import type { Ref } from "./slab.ts";
import type { SlotSpace } from "./slot-space.ts";
import { type Transaction, type TreeId, View } from "./transaction.ts";
import { DESCRIPTOR_BYTES } from "./tree-pages.ts";

/** Trees that a draft makes count from here, far above the ids of any slot. */
export const FIRST_DRAFT_TREE = 2 ** 47;

export interface ValueDraftDeps {
  readonly cache: RecordCache;
  readonly tx: OverlayTransaction;
  /** Makes the draft's generation unknown to the cache. */
  readonly forget: () => void;
  /** The slot has half of the draft: ends the node without a flush. */
  readonly fail: (error: unknown) => void;
}

export class ValueDraft {
  readonly #space: SlotSpace;
  readonly #origin: SlotSpace;
  readonly #deps: ValueDraftDeps;
  /** The slot's ids for the trees that were made here. */
  #trees: TreeId[] = [];
  readonly #view = new View();
  readonly #key = new PageKey();

  constructor(space: SlotSpace, origin: SlotSpace, deps: ValueDraftDeps) {
    this.#space = space;
    this.#origin = origin;
    this.#deps = deps;
    space.origin = origin;
    // A space that counts as queued is never put into the flusher's queue.
    space.isQueued = true;
  }

  /** Begins the engine's transaction on the draft. It has no records but those that are written to it. */
  begin(nowMs: number): OverlayTransaction {
    this.#deps.tx.begin(this.#space, nowMs, 0);
    return this.#deps.tx;
  }

  /** Takes ids for the new trees from the slot's transaction, and answers a copy of the descriptors with those ids. */
  claimTrees(tx: Transaction, descriptors: Buffer): Buffer {
    this.#trees = Array.from({ length: this.#space.nextTreeId - FIRST_DRAFT_TREE }, () => tx.newTreeId());
    const copy = Buffer.from(descriptors);
    for (let at = 0; at < copy.length; at += DESCRIPTOR_BYTES) writeU48(copy, at, this.#inSlot(readU48(copy, at)));
    return copy;
  }

  /**
   * Gives the pages to the slot, right before the transaction of `claimTrees` commits. The draft's record must have been
   * deleted, so that its size is that of its pages.
   */
  moveToSlot(): void {
    try {
      for (const { refs, count } of this.#deps.cache.dirty.abandon(this.#space)) {
        for (let i = 0; i < count; i++) this.#move(refs[i] as Ref);
      }
      this.#origin.sizeBytes += this.#space.sizeBytes;
    } catch (error) {
      this.#deps.fail(error);
      throw error;
    }
  }

  /** Frees what was not moved to the slot. */
  close(): void {
    const { cache, forget } = this.#deps;
    cache.dropListed(cache.dirty.abandon(this.#space));
    this.#space.isDropped = true;
    forget();
  }

  #move(ref: Ref): void {
    const { cache } = this.#deps;
    if ((cache.flagsOf(ref) & FLAG_PAGE) === 0) {
      cache.drop(ref);
      return;
    }
    const view = this.#view;
    cache.viewKey(ref, view);
    const tree = this.#inSlot(readU48(view.buf, view.start));
    const page = readU32(view.buf, view.start + 6);
    cache.readers.beforeChange(this.#origin.generation, tree, page);
    this.#key.set(tree, page);
    cache.movePage(ref, this.#origin, this.#key);
  }

  #inSlot(tree: TreeId): TreeId {
    return tree < FIRST_DRAFT_TREE ? tree : (this.#trees[tree - FIRST_DRAFT_TREE] as TreeId);
  }
}
