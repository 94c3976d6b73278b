/**
 * ValueDraft: a place beside a slot in which one key's next value is built by many small transactions. Its pages lie in the
 * cache under a generation of their own, which no command sees and which is never flushed. At the end they become the slot's
 * by a change of their keys, without a copy.
 *
 * Invariants
 * 1. Pages that the draft has not changed are read from the slot, so its owner gives it up once the key changes there.
 * 2. New trees get their ids from the transaction that commits the draft: the ids that the command would get in one go.
 * 3. The pages of a new value may change their keys over several turns behind the commit. Until then they are the slot's
 *    `arriving` pages, and whatever reads, changes, freezes or drops them has the rest moved first. So nobody sees a difference.
 */

import { readU32, readU48, writeU48 } from "../../base/bytes/bytes.ts";
import type { Pace } from "../../base/time/pace.ts";
import { FLAG_PAGE, PageKey } from "../cache/cache-entry.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { Ref } from "../cache/slab.ts";
import type { SlotSpace } from "../slot-space.ts";
import { type Transaction, type TreeId, View } from "../transaction.ts";
import { DESCRIPTOR_BYTES } from "../trees/tree-pages.ts";
import type { OverlayTransaction } from "./overlay-transaction.ts";

/** Trees that a draft makes count from here, far above the ids of any slot. */
export const FIRST_DRAFT_TREE = 2 ** 47;
/** Pages that change their keys in one turn. Each takes about a microsecond, and a value of 100 MB has 25,000. */
const STEP_PAGES = 256;

export interface ValueDraftDeps {
  readonly cache: RecordCache;
  readonly tx: OverlayTransaction;
  readonly pace: Pace;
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
  /** Entries of the draft's dirty list that are the slot's by now. */
  #movedCount = 0;
  #isArriving = false;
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
  adoptTrees(tx: Transaction, descriptors: Buffer): Buffer {
    this.#trees = Array.from({ length: this.#space.nextTreeId - FIRST_DRAFT_TREE }, () => tx.newTreeId());
    // A hash gives up the tree of its expiries with the last of them.
    for (const tree of this.#space.droppedTrees) tx.discardTree(this.inSlot(tree));
    const copy = Buffer.from(descriptors);
    for (let at = 0; at < copy.length; at += DESCRIPTOR_BYTES) writeU48(copy, at, this.inSlot(readU48(copy, at)));
    return copy;
  }

  /**
   * Gives the pages to the slot, right before the transaction of `adoptTrees` commits. The draft's record must have been
   * deleted, so that its size is that of its pages.
   * @param isNewValue the draft has no pages of the slot's own trees, so the slot has no older form of any of them.
   */
  moveToSlot(isNewValue: boolean): void {
    const origin = this.#origin;
    origin.arriving?.finish();
    origin.sizeBytes += this.#space.sizeBytes;
    origin.arriving = { trees: this.#trees, finish: () => this.#moveSome(Number.POSITIVE_INFINITY) };
    this.#isArriving = true;
    this.#moveSome(isNewValue ? STEP_PAGES : Number.POSITIVE_INFINITY);
    // A failure has ended the node already.
    if (this.#isArriving) this.#moveInTurns().catch(() => undefined);
  }

  /** Frees what was not given to the slot. A draft whose pages are arriving there closes itself behind the last of them. */
  close(): void {
    if (this.#isArriving || this.#space.isDropped) return;
    const { cache, forget } = this.#deps;
    cache.dropListed(cache.dirty.abandon(this.#space));
    this.#space.isDropped = true;
    forget();
  }

  async #moveInTurns(): Promise<void> {
    const { pace } = this.#deps;
    for (await pace.nextSlice(); this.#isArriving; await pace.nextSlice()) this.#moveSome(STEP_PAGES);
  }

  /** The entries that wait stay in the draft's dirty list, where the cache neither evicts nor loses them. */
  #moveSome(count: number): void {
    const { cache, fail } = this.#deps;
    const list = this.#space.dirty;
    const end = Math.min(list?.count ?? 0, this.#movedCount + count);
    try {
      for (; list !== undefined && this.#movedCount < end; this.#movedCount++) {
        const ref = list.refs[this.#movedCount] as Ref;
        cache.dirty.beforeChange(this.#space, ref);
        list.refs[this.#movedCount] = 0;
        this.#move(ref);
      }
    } catch (error) {
      fail(error);
      throw error;
    }
    if (end < (list?.count ?? 0)) return;
    this.#origin.arriving = undefined;
    this.#isArriving = false;
    this.close();
  }

  #move(ref: Ref): void {
    const { cache } = this.#deps;
    if ((cache.flagsOf(ref) & FLAG_PAGE) === 0) {
      cache.drop(ref);
      return;
    }
    const view = this.#view;
    cache.viewKey(ref, view);
    const tree = this.inSlot(readU48(view.buf, view.start));
    const page = readU32(view.buf, view.start + 6);
    cache.readers.beforeChange(this.#origin.generation, tree, page);
    this.#key.set(tree, page);
    cache.movePage(ref, this.#origin, this.#key);
  }

  /** After `adoptTrees`: the id that a tree of the draft has in the slot. */
  inSlot(tree: TreeId): TreeId {
    return tree < FIRST_DRAFT_TREE ? tree : (this.#trees[tree - FIRST_DRAFT_TREE] as TreeId);
  }
}
