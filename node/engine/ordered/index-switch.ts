/**
 * Decides which ordered index a slot has, from what the database says and what its table wants.
 *
 *   none ─► building ─► complete ─► removing ─► none        an empty slot goes from none to complete
 *
 * Invariants
 * 1. Until a slot learns what its table wants, the stored state decides. A replay at startup therefore keeps the index right.
 * 2. A build begins only where no entry is left, so an index that was off is never trusted again.
 * 3. A new state takes effect in memory at once, and reaches the database with the slot's next flush.
 */

import { assert } from "../../base/assert.ts";
import { OperatingError } from "../../base/errors.ts";
import type { DirtyTracker } from "../cache/dirty-tracker.ts";
import { indexStateKey } from "../format/key-codec.ts";
import type { SlotSpace } from "../slot-space.ts";
import type { Store } from "../store/store.ts";
import { BUILD_START } from "./build-position.ts";
import { decodeIndexState, EMPTY, type IndexState, REMOVING } from "./index-format.ts";
import type { PieceLoader } from "./piece-loader.ts";
import { SlotIndex, type SlotIndexDeps } from "./slot-index.ts";

export interface IndexSwitchDeps {
  readonly store: Store;
  readonly dirty: DirtyTracker;
  readonly pieces: PieceLoader;
}

export class IndexSwitch {
  readonly #deps: IndexSwitchDeps;
  readonly #indexDeps: SlotIndexDeps;

  constructor(deps: IndexSwitchDeps) {
    this.#deps = deps;
    this.#indexDeps = { dirty: deps.dirty, dropPiece: (piece) => deps.pieces.drop(piece) };
  }

  /** Whether the slot's table wants an index. */
  set(space: SlotSpace, isWanted: boolean): void {
    space.isIndexWanted = isWanted;
    this.#follow(space);
  }

  /** Removes the slot's index, and then builds it again if it is wanted. */
  discard(space: SlotSpace): void {
    if (space.index?.isMaintained) this.#change(space, REMOVING);
  }

  /** A batch with runs of the index was refused. It may be in the database when that is opened again, so the runs are unknown. */
  distrust(space: SlotSpace): void {
    space.isIndexInDoubt = true;
    if (space.frozen?.index !== undefined) space.frozen.index.index.isDistrusted = true;
    this.discard(space);
  }

  /** The slot is what the database has of it: it was opened or reverted, or has taken a snapshot. */
  load(space: SlotSpace): void {
    const state = space.isIndexInDoubt ? REMOVING : this.#read(space);
    if (state?.isMaintained === false) this.#change(space, REMOVING);
    else this.#replace(space, state);
    if (space.index?.isMaintained) space.index.isStored = space.index.mayBeStored = true;
    this.#follow(space);
  }

  /** The slot has a new, empty generation. */
  startEmpty(space: SlotSpace): void {
    this.#replace(space, (space.isIndexWanted ?? space.index?.isMaintained) ? EMPTY : undefined);
  }

  /** The database has nothing left of the slot's index. */
  endRemoval(space: SlotSpace): void {
    assert(space.index?.isMaintained === false && space.index.isStored, "only a stored removal ends");
    this.#replace(space, undefined);
    this.#follow(space);
  }

  /** The slot is closed. */
  forget(space: SlotSpace): void {
    this.#replace(space, undefined);
  }

  #read({ generation, flushed }: SlotSpace): IndexState | undefined {
    try {
      const value = this.#deps.store.getSync(indexStateKey(generation));
      return value && decodeIndexState(value, flushed);
    } catch (error) {
      // The database is damaged, or closed after a full disk. The slot can do without its index.
      if (error instanceof OperatingError) return REMOVING;
      throw error;
    }
  }

  #follow(space: SlotSpace): void {
    const { index, isIndexWanted } = space;
    if (isIndexWanted === true && index === undefined) {
      // Nothing is written for an empty slot: the state goes with its first records.
      if (space.keyCount === 0) this.#replace(space, EMPTY);
      else this.#change(space, { ...EMPTY, buildFrom: BUILD_START });
    } else if (isIndexWanted === false && index?.isMaintained) {
      if (index.mayBeStored || space.frozen !== undefined) this.#change(space, REMOVING);
      else this.#replace(space, undefined);
    }
  }

  /** To a state whose work waits for a flush. */
  #change(space: SlotSpace, state: IndexState): void {
    assert(!state.isMaintained || space.index === undefined, "a build begins only where no entry is left");
    this.#replace(space, state);
    this.#deps.dirty.hurry(space);
  }

  #replace(space: SlotSpace, state: IndexState | undefined): void {
    space.index?.close();
    space.index = state && new SlotIndex(space.generation, state, this.#indexDeps);
  }
}
