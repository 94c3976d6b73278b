/**
 * ValueDraft: builds one key's next value outside its slot, in many small transactions.
 * The draft's pages are cached under a separate generation, which no command sees and which is never flushed.
 * At the end, the pages move to the slot by getting new cache keys, without being copied.
 *
 * Invariants
 * 1. The draft reads its unchanged pages from the slot. So the caller must discard the draft if another write changes the key.
 * 2. New trees get their ids from the transaction that commits the draft. The ids are the same as if the command ran in one step.
 * 3. After the commit, a new value's pages may take several event-loop iterations to move (`SlotSpace.arriving`).
 *    Commands cannot notice that, because reading, changing, flushing or dropping those pages first completes the move.
 */

import { readU32, readU48, writeU48 } from "../../base/bytes/bytes.ts";
import type { Pace } from "../../base/time/pace.ts";
import { FLAG_PAGE, PageKey } from "../cache/cache-entry.ts";
import type { RecordCache } from "../cache/record-cache.ts";
import type { Ref } from "../cache/slab.ts";
import type { SlotSpace } from "../slot-space.ts";
import { type Transaction, type TreeId, View } from "../transaction.ts";
import { DESCRIPTOR_BYTES } from "../trees/tree-pages.ts";
import type { Loads } from "./loads.ts";
import type { OverlayTransaction } from "./overlay-transaction.ts";

/** The first temporary id for a draft's new trees. It is far above the tree ids of any slot. */
export const FIRST_DRAFT_TREE = 2 ** 47;
/** How many pages move to the slot per turn. Each takes about a microsecond, and a value of 100 MB has 25,000 pages. */
const STEP_PAGES = 256;

export interface ValueDraftDeps {
  readonly cache: RecordCache;
  readonly tx: OverlayTransaction;
  readonly pace: Pace;
  /** Unregisters the draft's generation. The cache then treats any remaining entries of that generation as garbage. */
  readonly forget: () => void;
  /** Stops the node without a flush, after an error has left the slot with only part of the draft. */
  readonly fail: (error: unknown) => void;
}

export class ValueDraft {
  readonly #space: SlotSpace;
  readonly #origin: SlotSpace;
  readonly #deps: ValueDraftDeps;
  /** The ids that the draft's new trees have in the slot. */
  #trees: TreeId[] = [];
  /** How many entries of the draft's dirty list have moved to the slot. */
  #movedCount = 0;
  #isArriving = false;
  readonly #view = new View();
  readonly #key = new PageKey();

  constructor(space: SlotSpace, origin: SlotSpace, deps: ValueDraftDeps) {
    this.#space = space;
    this.#origin = origin;
    this.#deps = deps;
    space.origin = origin;
    // Pretend that the draft is already queued, so that it is never added to the flush queue.
    space.isQueued = true;
  }

  /** Begins the engine's transaction on the draft. It sees only the records that were written to the draft. */
  begin(nowMs: number, loads: Loads): OverlayTransaction {
    this.#deps.tx.begin(this.#space, nowMs, 0);
    this.#deps.tx.loads = loads;
    return this.#deps.tx;
  }

  /** Allocates ids for the draft's new trees from the slot's transaction. Returns a copy of the descriptors with those ids. */
  adoptTrees(tx: Transaction, descriptors: Buffer): Buffer {
    this.#trees = Array.from({ length: this.#space.nextTreeId - FIRST_DRAFT_TREE }, () => tx.newTreeId());
    // Pass on the trees that the draft has dropped. A hash drops its tree of field expiries when the last expiry is removed.
    for (const tree of this.#space.droppedTrees) tx.discardTree(this.inSlot(tree));
    const copy = Buffer.from(descriptors);
    for (let at = 0; at < copy.length; at += DESCRIPTOR_BYTES) writeU48(copy, at, this.inSlot(readU48(copy, at)));
    return copy;
  }

  /**
   * Moves the draft's pages to the slot. Call it right before committing the transaction that was given to `adoptTrees`.
   * Delete the key's record from the draft first, because the draft's size is added to the slot's, and must count only pages.
   * `isNewValue` lets the move continue in the background. It is allowed only if all pages belong to new trees, so that they
   * replace no pages of the slot.
   */
  moveToSlot(isNewValue: boolean): void {
    const origin = this.#origin;
    origin.arriving?.finish();
    origin.sizeBytes += this.#space.sizeBytes;
    origin.arriving = { trees: this.#trees, finish: () => this.#moveSome(Number.POSITIVE_INFINITY) };
    this.#isArriving = true;
    this.#moveSome(isNewValue ? STEP_PAGES : Number.POSITIVE_INFINITY);
    // An error can be ignored here, because `#moveSome` has already stopped the node.
    if (this.#isArriving) this.#moveInTurns().catch(() => undefined);
  }

  /**
   * Frees the entries that were not moved to the slot.
   * If a move is in progress, the draft instead closes itself after the last page.
   */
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

  /** Moves up to `count` entries to the slot. The other entries stay in the draft's dirty list, which protects them from eviction. */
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

  /** Returns the slot's id for a tree of the draft. Valid only after `adoptTrees`. */
  inSlot(tree: TreeId): TreeId {
    return tree < FIRST_DRAFT_TREE ? tree : (this.#trees[tree - FIRST_DRAFT_TREE] as TreeId);
  }
}
