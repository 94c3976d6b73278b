/**
 * Tracks the cache entries that are not in the database yet. It keeps a list of dirty entries for each slot, their total size,
 * and a queue of the slots to flush.
 * Entries that the flusher has frozen are kept apart from entries that have changed since.
 *
 * To change an entry, call `beforeChange(space, ref)`, make the change, and call `afterChange(space, ref)`.
 * The change may move the entry.
 */

import { assert } from "../../base/assert.ts";
import type { FrozenSet, SlotSpace } from "../slot-space.ts";
import {
  ENTRY_HEADER_BYTES,
  FLAG_DIRTY,
  FLAG_PAGE,
  FLAG_PARITY,
  KEY_LENGTH_MASK,
  WORD_DIRTY_POSITION,
  WORD_FLAGS,
  WORD_HASH,
  WORD_LENGTH,
} from "./cache-entry.ts";
import { DirtyList, EarlyWrites, KeyPack, PAGE_SORT_BASE } from "./dirty-list.ts";
import { encodeEntry } from "./entry-encoder.ts";
import type { Ref, Slab } from "./slab.ts";

const LONG_AGO_TICK = -1_000_000;

export class DirtyTracker {
  /** Bytes of all changes since the start. An entry counts each time it changes. */
  changedBytes = 0;
  /**
   * The bytes of all dirty entries, with their headers.
   * It includes frozen entries, copies of frozen entries, and unflushed index entries.
   */
  sizeBytes = 0;
  /** Counts the flusher's rounds. The age of dirty data is measured in these ticks. */
  tick = 0;
  /** When the flusher's last round began, in wall-clock milliseconds since 1970. */
  tickMs = 0;
  /** The slots that have unflushed changes. The slot that has waited longest is first. */
  queue: SlotSpace[] = [];
  /** `onLimit` is called when a slot's dirty bytes exceed `slotLimitBytes`, or the node's exceed `limitBytes`. */
  slotLimitBytes = Number.POSITIVE_INFINITY;
  limitBytes = Number.POSITIVE_INFINITY;
  onLimit: () => void = () => {};
  readonly #slab: Slab;

  constructor(slab: Slab) {
    this.#slab = slab;
  }

  /** Must be called before the entry at `ref` changes. If a flush still needs the entry's old content, this saves a copy. */
  beforeChange(space: SlotSpace, ref: Ref): void {
    const { words } = this.#slab.chunkOf(ref);
    const at = this.#slab.wordOf(ref);
    const flags = words[at + WORD_FLAGS] as number;
    if ((flags & FLAG_DIRTY) === 0) return;
    const sizeBytes = ENTRY_HEADER_BYTES + (flags & KEY_LENGTH_MASK) + (words[at + WORD_LENGTH] as number);
    const list = space.listOf(flags);
    list.sizeBytes -= sizeBytes;
    this.sizeBytes -= sizeBytes;
    if ((flags & FLAG_PARITY) === space.parity) return;
    const { frozen } = space;
    assert(frozen !== undefined, "an entry of the other parity is frozen");
    if (frozen.phase !== "writing") {
      this.sizeBytes -= frozen.early.sizeBytes;
      encodeEntry(this.#slab, ref, { frozen, out: frozen.early });
      this.sizeBytes += frozen.early.sizeBytes;
    }
    list.refs[words[at + WORD_DIRTY_POSITION] as number] = 0;
    words[at + WORD_FLAGS] = flags & ~FLAG_DIRTY;
  }

  /** Marks the new or changed entry at `ref` as dirty. Pass `changedBytes` if only a part of it has changed. */
  afterChange(space: SlotSpace, ref: Ref, changedBytes?: number): void {
    const { words } = this.#slab.chunkOf(ref);
    const at = this.#slab.wordOf(ref);
    const flags = words[at + WORD_FLAGS] as number;
    const sizeBytes = ENTRY_HEADER_BYTES + (flags & KEY_LENGTH_MASK) + (words[at + WORD_LENGTH] as number);
    let list = space.dirty;
    if (list === undefined) {
      list = new DirtyList();
      space.dirty = list;
    }
    if (flags & FLAG_DIRTY) {
      list.refs[words[at + WORD_DIRTY_POSITION] as number] = ref;
    } else {
      words[at + WORD_DIRTY_POSITION] = list.add(ref, this.#sortKey(ref));
      words[at + WORD_FLAGS] = (flags & ~FLAG_PARITY) | FLAG_DIRTY | space.parity;
    }
    list.sizeBytes += sizeBytes;
    this.sizeBytes += sizeBytes;
    this.changedBytes += changedBytes ?? sizeBytes;
    if (!space.isQueued) this.enqueue(space);
    if (list.sizeBytes > this.slotLimitBytes || this.sizeBytes > this.limitBytes) this.onLimit();
  }

  /** Updates the slot's dirty list after the slab has moved a dirty entry, with its header, to `to`. */
  moved(space: SlotSpace, to: Ref): void {
    const { words } = this.#slab.chunkOf(to);
    const at = this.#slab.wordOf(to);
    space.listOf(words[at + WORD_FLAGS] as number).refs[words[at + WORD_DIRTY_POSITION] as number] = to;
  }

  /** Queues a slot for a flush. A slot without dirty entries may need a flush too, to update its slot record. */
  enqueue(space: SlotSpace): void {
    if (space.isQueued || space.isDropped) return;
    space.isQueued = true;
    space.queuedSinceTick = this.tick;
    space.queuedAtBytes = this.changedBytes;
    space.dirtySinceMs = this.tickMs;
    this.queue.push(space);
  }

  /** Makes the flusher's next round flush the slot, by backdating the time at which it was queued. */
  flushSoon(space: SlotSpace): void {
    this.enqueue(space);
    space.queuedSinceTick = LONG_AGO_TICK;
  }

  /** Counts the dirty entries that are not frozen. It walks the whole queue. */
  countQueuedEntries(): number {
    return this.queue.reduce((sum, { dirty }) => sum + (dirty?.count ?? 0), 0);
  }

  /** Moves all of a slot's dirty state into a frozen set for the flusher. The set reflects the slot's current applied index. */
  freeze(space: SlotSpace): FrozenSet {
    assert(space.frozen === undefined, "a slot has at most one frozen set");
    space.arriving?.finish();
    const list = space.dirty ?? new DirtyList();
    const frozen: FrozenSet = {
      list,
      hashKey: space.hashKey,
      record: space.toRecord(),
      approximation: space.approximation,
      droppedTrees: new Set(space.droppedTrees),
      droppedGenerations: space.droppedGenerations,
      staleExpiryKeys: space.staleExpiryKeys,
      movedExpiryKeys: space.movedExpiryKeys,
      index: space.index?.freeze(),
      unseenPages: space.unseenPages,
      early: new EarlyWrites(),
      dirtySinceMs: space.dirtySinceMs,
      nextExpiryMs: Number.POSITIVE_INFINITY,
      phase: "held",
      isAbandoned: false,
    };
    space.dirty = undefined;
    space.droppedTrees = [];
    space.droppedGenerations = [];
    space.staleExpiryKeys = new KeyPack();
    space.movedExpiryKeys = new KeyPack();
    space.unseenPages = new KeyPack();
    space.parity ^= FLAG_PARITY;
    space.frozen = frozen;
    space.isQueued = false;
    return frozen;
  }

  /** Marks entry `position` of a frozen set as clean. Returns its ref, or 0 if the entry has changed since the freeze. */
  clean(frozen: FrozenSet, position: number): Ref {
    const ref = frozen.list.refs[position] as number;
    if (ref === 0) return 0;
    const { words } = this.#slab.chunkOf(ref);
    const at = this.#slab.wordOf(ref);
    const flags = words[at + WORD_FLAGS] as number;
    const sizeBytes = ENTRY_HEADER_BYTES + (flags & KEY_LENGTH_MASK) + (words[at + WORD_LENGTH] as number);
    words[at + WORD_FLAGS] = flags & ~FLAG_DIRTY;
    frozen.list.refs[position] = 0;
    frozen.list.sizeBytes -= sizeBytes;
    this.sizeBytes -= sizeBytes;
    return ref;
  }

  /** Releases a frozen set and its copied writes, after the set was written, thawed or abandoned. */
  endFrozen(space: SlotSpace, frozen: FrozenSet): void {
    if (space.frozen === frozen) space.frozen = undefined;
    this.sizeBytes -= frozen.early.sizeBytes;
    frozen.early = new EarlyWrites();
  }

  /**
   * Undoes a freeze after the write has failed. The frozen entries return to the slot's dirty list, unless a later change has
   * already put them there.
   */
  thaw(space: SlotSpace, frozen: FrozenSet): void {
    for (let position = 0; position < frozen.list.count && !frozen.isAbandoned; position++) {
      const ref = this.clean(frozen, position);
      if (ref !== 0) this.afterChange(space, ref);
    }
    this.endFrozen(space, frozen);
    frozen.index?.index.thaw();
    if (!frozen.isAbandoned) {
      space.droppedTrees = [...frozen.droppedTrees, ...space.droppedTrees];
      frozen.staleExpiryKeys.addAll(space.staleExpiryKeys);
      space.staleExpiryKeys = frozen.staleExpiryKeys;
      frozen.movedExpiryKeys.addAll(space.movedExpiryKeys);
      space.movedExpiryKeys = frozen.movedExpiryKeys;
      frozen.unseenPages.addAll(space.unseenPages);
      space.unseenPages = frozen.unseenPages;
    }
    space.droppedGenerations = [...frozen.droppedGenerations, ...space.droppedGenerations];
    this.enqueue(space);
    space.dirtySinceMs = frozen.dirtySinceMs;
  }

  /**
   * Forgets a slot's dirty state, because its generation was dropped or is rolled back to the last flush.
   * Returns the lists of the dirty entries. The entries themselves are not changed.
   */
  abandon(space: SlotSpace): readonly DirtyList[] {
    space.arriving?.finish();
    const lists: DirtyList[] = [];
    if (space.dirty !== undefined) lists.push(space.dirty);
    this.sizeBytes -= space.dirtyBytes;
    space.dirty = undefined;
    const { frozen } = space;
    if (frozen === undefined || frozen.isAbandoned) return lists;
    frozen.isAbandoned = true;
    this.sizeBytes -= frozen.list.sizeBytes;
    lists.push(frozen.list);
    if (frozen.phase === "writing") return lists;
    this.endFrozen(space, frozen);
    space.droppedGenerations = [...frozen.droppedGenerations, ...space.droppedGenerations];
    return lists;
  }

  /** Removes a dropped slot from the flush queue. */
  forget(space: SlotSpace): void {
    space.isQueued = false;
    this.queue = this.queue.filter((other) => other !== space);
  }

  #sortKey(ref: Ref): number {
    const { buf, words } = this.#slab.chunkOf(ref);
    const at = this.#slab.wordOf(ref);
    if (((words[at + WORD_FLAGS] as number) & FLAG_PAGE) === 0) return (words[at + WORD_HASH] as number) >>> 0;
    const key = (at << 2) + ENTRY_HEADER_BYTES;
    return PAGE_SORT_BASE + buf.readUInt16BE(key + 4) * 65536 + buf.readUInt16BE(key + 8);
  }
}
