/**
 * The cache of records and pages. Entries are stored as bytes in a slab, and found through a ByteIndex.
 * An entry can also say that a key does not exist.
 * Writes change entries here and mark them dirty. The flusher then writes them to the database.
 *
 * Invariants
 * - Chunks and index stay within `cacheBytes`, except for dirty entries and a few chunks of slack.
 * - `trim` evicts clean entries and releases chunks. It is called only between commands.
 * - Records that were read only once are evicted first (probation.ts). Other entries get a second chance (CLOCK).
 * - `shrink` may be called during a command. It neither evicts nor moves entries in the chunks that the command has accessed.
 * - A dirty entry of a live slot is never evicted. An entry whose generation belongs to no slot is garbage, even if it is dirty.
 * - An entry leaves the cache only through `drop`, which updates its pin and its stub.
 * - Keys and values are copied in, so the cache never refers to a caller's memory.
 */

import { assert } from "../../base/assert.ts";
import type { EntryView } from "../../base/bytes/entry-view.ts";
import type { Generation } from "../format/key-codec.ts";
import { storesBytes } from "../format/record-format.ts";
import { LONG_RECORD_BYTES } from "../long-records/head.ts";
import type { StoredValue } from "../long-records/point-reads.ts";
import { Pins } from "../pins/pins.ts";
import type { FrozenSet, SlotSpace } from "../slot-space.ts";
import { Stubs } from "../stubs/stubs.ts";
import type { TreeId, View } from "../transaction.ts";
import type { OverlayEntry } from "../transactions/overlay-entry.ts";
import { ByteIndex } from "./byte-index.ts";
import {
  ENTRY_HEADER_BYTES,
  FLAG_ABSENT,
  FLAG_AWAITED,
  FLAG_DIRTY,
  FLAG_PAGE,
  FLAG_PARITY,
  FLAG_REFERENCED,
  KEY_LENGTH_MASK,
  mixEntryHash,
  PAGE_KEY_BYTES,
  type PageKey,
  WARM_MARK_MASK,
  WORD_DIRTY_POSITION,
  WORD_FLAGS,
  WORD_GENERATION,
  WORD_HASH,
  WORD_LENGTH,
} from "./cache-entry.ts";
import type { DirtyList } from "./dirty-list.ts";
import type { DirtyTracker } from "./dirty-tracker.ts";
import { LONG_FLAGS, mapRoomFor, mapWrite, noteFlushed, noteRead, noteReplaced } from "./long-entries.ts";
import { PageReaders } from "./page-readers.ts";
import { Probation } from "./probation.ts";
import { RecordFilter } from "./record-filter.ts";
import { ALLOCATED, type Ref, type Slab } from "./slab.ts";

/** Up to this length, a loop copies faster than `Buffer.copy`, whose call was measured at about 35 ns. */
const LOOP_COPY_BYTES = 40;
/**
 * A deletion normally turns the cache entry into a tombstone in place.
 * If the slab item has more than this many bytes after the header, the tombstone gets a smaller item instead, to free the memory.
 */
const LARGE_TOMBSTONE_BYTES = 256;
/**
 * The bytes that an edit of a page or a long collection adds to `changedBytes`.
 * Replaying the edit takes about as long as a SET of this size.
 */
const EDIT_BYTES = 256;
/** How many items one `trim` examines, which limits it to a few hundred µs. Later calls do the remaining work. */
const TRIM_STEPS = 4096;
/**
 * The most passes that the CLOCK eviction makes over the cache in one trim.
 * Three are enough to evict all clean entries: one finishes the current pass, one clears FLAG_REFERENCED, and one evicts.
 */
const TRIM_ROUNDS = 3;
/** A full cache keeps this many chunks' worth of space free, so that an insert finds a free item of its size class. */
const RESERVE_CHUNKS = 4;
/**
 * The share of the cache's memory for the filter of evicted records, which saves database lookups for new keys. It serves slots
 * that were empty at some time since the process started: a record of theirs that is neither cached nor in it does not exist.
 * At the default cache size, it saves 97 % of them after 6 million evictions, and half of them after 30 million.
 */
const FILTER_SHARE = 1 / 32;
const USE_FLAGS = FLAG_REFERENCED | FLAG_AWAITED;

/** A record or page that was read from the database, and enters the cache without a transaction. */
export interface LoadedEntry extends StoredValue {
  readonly generation: Generation;
  readonly pageFlag: number;
  readonly hash: number;
  readonly key: Buffer;
}

export class RecordCache {
  readonly slab: Slab;
  readonly index: ByteIndex;
  readonly dirty: DirtyTracker;
  readonly readers: PageReaders;
  readonly pins = new Pins(
    ({ space, pageFlag, hash, key }) =>
      this.index.findLoaded({ generation: space.generation, pageFlag, hash, key }) !== 0,
  );
  readonly stubs: Stubs;
  evictionCount = 0;
  /** The cache's current size limit. elastic-cache.ts adjusts it to the memory that is available. */
  limitBytes: number;
  /** Slots by the low 32 bits of their generation (signed). */
  readonly #spaces: ReadonlyMap<number, SlotSpace>;
  readonly #reserveBytes: number;
  readonly #evicted: RecordFilter;
  /** The queue of newly loaded records (probation.ts). It is created when a record is first loaded into a full cache. */
  #probation: Probation | undefined;
  readonly #cacheBytes: number;
  readonly #moved: (from: Ref, to: Ref) => void;
  #handChunk = 1;
  #handItem = 0;
  #roundCount = 0;
  /**
   * The slab items that a commit of several entries has replaced. They are freed when the commit ends, because Views may still
   * point into them.
   */
  readonly #retired: Ref[] = [];

  constructor(
    options: { readonly cacheBytes: number },
    deps: { readonly slab: Slab; readonly dirty: DirtyTracker; readonly spaces: ReadonlyMap<number, SlotSpace> },
  ) {
    this.slab = deps.slab;
    this.dirty = deps.dirty;
    this.#spaces = deps.spaces;
    this.stubs = new Stubs(deps.spaces);
    this.index = new ByteIndex(deps.slab);
    this.readers = new PageReaders(deps.slab);
    this.limitBytes = options.cacheBytes;
    this.#cacheBytes = options.cacheBytes;
    this.#reserveBytes = Math.min(RESERVE_CHUNKS * deps.slab.chunkBytes, options.cacheBytes / 4);
    this.#evicted = new RecordFilter(FILTER_SHARE * options.cacheBytes);
    this.#moved = (from, to) => this.#entryMoved(from, to);
  }

  /** Bytes of memory that the cache holds: chunks, index, filter and probation queue. */
  get sizeBytes(): number {
    return this.slab.usedBytes + this.index.sizeBytes + this.#evicted.sizeBytes + (this.#probation?.sizeBytes ?? 0);
  }

  /** Whether an uncached record with this hash may be in the database. False means that the record does not exist. */
  mayBeStored(space: SlotSpace, hash: number): boolean {
    return !space.isComplete && (!space.isTracked || this.#evicted.mayHave(space.generation, hash));
  }

  /** Points `out` at the value of the entry at `ref`. If the entry is marked absent, returns false and leaves `out` unchanged. */
  view(ref: Ref, out: View): boolean {
    const chunk = this.slab.chunkOf(ref);
    const { words } = chunk;
    const at = this.slab.wordOf(ref);
    const flags = words[at + WORD_FLAGS] as number;
    if ((flags & USE_FLAGS) !== FLAG_REFERENCED) {
      words[at + WORD_FLAGS] = flags & FLAG_AWAITED ? flags & ~USE_FLAGS : flags | FLAG_REFERENCED;
    }
    if (flags & FLAG_ABSENT) return false;
    const start = (at << 2) + ENTRY_HEADER_BYTES + (flags & KEY_LENGTH_MASK);
    out.buf = chunk.buf;
    out.start = start;
    out.end = start + (words[at + WORD_LENGTH] as number);
    return true;
  }

  /** Like `view`, for an entry that is not absent. It does not mark the entry as used. */
  peek(ref: Ref, out: View): void {
    this.viewKey(ref, out);
    out.start = out.end;
    out.end += this.slab.chunkOf(ref).words[this.slab.wordOf(ref) + WORD_LENGTH] as number;
  }

  /** Returns the slot of an entry with this WORD_GENERATION, or undefined if the entry is garbage. */
  spaceOf(generation: number): SlotSpace | undefined {
    return this.#spaces.get(generation);
  }

  /** Points `out` at the key of the entry at `ref`. */
  viewKey(ref: Ref, out: View): void {
    const { buf, words } = this.slab.chunkOf(ref);
    const at = this.slab.wordOf(ref);
    out.buf = buf;
    out.start = (at << 2) + ENTRY_HEADER_BYTES;
    out.end = out.start + ((words[at + WORD_FLAGS] as number) & KEY_LENGTH_MASK);
  }

  flagsOf(ref: Ref): number {
    return this.slab.chunkOf(ref).words[this.slab.wordOf(ref) + WORD_FLAGS] as number;
  }

  hashOf(ref: Ref): number {
    return (this.slab.chunkOf(ref).words[this.slab.wordOf(ref) + WORD_HASH] as number) >>> 0;
  }

  /** Returns the position of a dirty entry in its list. */
  positionOf(ref: Ref): number {
    return this.slab.chunkOf(ref).words[this.slab.wordOf(ref) + WORD_DIRTY_POSITION] as number;
  }

  /** Returns the size of the entry's key plus the size of its value. */
  sizeOf(ref: Ref): number {
    const { words } = this.slab.chunkOf(ref);
    const at = this.slab.wordOf(ref);
    return ((words[at + WORD_FLAGS] as number) & KEY_LENGTH_MASK) + (words[at + WORD_LENGTH] as number);
  }

  /**
   * Notes in the overlay's `entry` whether its key existed before the transaction, and with what size.
   * Both come from the cache entry at `ref`, which is 0 if nothing is cached. Returns that cache entry's flags.
   */
  describe(ref: Ref, entry: OverlayEntry): number {
    const flags = ref === 0 ? FLAG_ABSENT : this.flagsOf(ref);
    const existed = (flags & FLAG_ABSENT) === 0;
    entry.setPrevious(ref, existed, existed ? this.sizeOf(ref) : 0);
    return flags;
  }

  /** Calls `entry.setPreviousExpiry` with the cached record at `ref`. That record must not be marked absent. */
  copyExpiry(ref: Ref, entry: OverlayEntry, isStored: boolean): void {
    const { buf, words } = this.slab.chunkOf(ref);
    const at = this.slab.wordOf(ref);
    const start = (at << 2) + ENTRY_HEADER_BYTES + ((words[at + WORD_FLAGS] as number) & KEY_LENGTH_MASK);
    entry.setPreviousExpiry(buf, start, isStored);
  }

  /**
   * Writes the value of `entry` into the cache, marks it dirty, and returns its ref.
   * `isAlone` allows overwriting the old value in place. It must be false if another write of the same commit may still point
   * into the old value.
   */
  write(space: SlotSpace, entry: OverlayEntry, isAlone: boolean): Ref {
    if (!wasLong(space, entry)) {
      const written = this.#writeItem(space, entry, isAlone);
      this.dirty.afterChange(space, written);
      return written;
    }
    const map = mapWrite(this.slab, entry);
    const ref = this.#writeItem(space, entry, isAlone);
    noteReplaced(this.slab, ref, map);
    // `changedBytes` estimates how long a log replay would take.
    // A replay loads a collection once, and each further edit is cheap.
    // So if the collection is dirty already, count only EDIT_BYTES and its growth, instead of its whole size.
    const isEdit = (this.flagsOf(ref) & FLAG_DIRTY) !== 0 && !storesBytes(entry.type);
    this.dirty.afterChange(
      space,
      ref,
      isEdit ? EDIT_BYTES + Math.max(0, this.sizeOf(ref) - entry.oldBytes) : undefined,
    );
    return ref;
  }

  /** Copies the value of `entry` into its existing slab item if possible, or else into a new item. Returns the item's ref. */
  #writeItem(space: SlotSpace, entry: OverlayEntry, isAlone: boolean): Ref {
    const { ref } = entry;
    const valueBytes = entry.head.length + entry.bodyEnd - entry.bodyStart;
    if (ref === 0) {
      const made = this.#make(space.generation, entry, valueBytes);
      this.#copyValue(made, entry);
      this.index.insert(made);
      return made;
    }
    if (entry.undo === undefined) this.dirty.beforeChange(space, ref);
    if (isAlone && this.slab.fits(ref, itemBytes(entry.keyEnd - entry.keyStart, valueBytes, entry.pageFlag))) {
      const { words } = this.slab.chunkOf(ref);
      const at = this.slab.wordOf(ref);
      words[at + WORD_FLAGS] = ((words[at + WORD_FLAGS] as number) & ~(FLAG_ABSENT | FLAG_AWAITED)) | FLAG_REFERENCED;
      words[at + WORD_LENGTH] = valueBytes;
      this.#copyValue(ref, entry);
      return ref;
    }
    const moved = this.#make(space.generation, entry, valueBytes);
    this.#copyValue(moved, entry);
    this.#replace(ref, moved, isAlone);
    return moved;
  }

  /** Completes an in-place edit of a cached page: stores the new length from `entry`, and marks the page dirty. */
  edited(space: SlotSpace, entry: OverlayEntry): void {
    assert(entry.pageFlag !== 0, "a record is not edited in place, because its map needs the old bytes");
    const { words } = this.slab.chunkOf(entry.ref);
    words[this.slab.wordOf(entry.ref) + WORD_LENGTH] = entry.bodyEnd - entry.bodyStart;
    this.dirty.afterChange(space, entry.ref, EDIT_BYTES);
  }

  /** Replaces the cached entry with a tombstone, which stays dirty until the deletion is flushed. */
  remove(space: SlotSpace, entry: OverlayEntry, isAlone: boolean): void {
    const { ref } = entry;
    if (ref === 0) {
      const made = this.#make(space.generation, entry, 0);
      this.#setAbsent(made);
      this.index.insert(made);
      this.#removed(space, made, entry);
      return;
    }
    if (entry.undo === undefined) this.dirty.beforeChange(space, ref);
    if (this.slab.chunkOf(ref).itemBytes <= ENTRY_HEADER_BYTES + LARGE_TOMBSTONE_BYTES) {
      this.#setAbsent(ref);
      this.#removed(space, ref, entry);
      return;
    }
    const moved = this.#make(space.generation, entry, 0);
    this.#setAbsent(moved);
    this.#replace(ref, moved, isAlone);
    this.#removed(space, moved, entry);
  }

  #removed(space: SlotSpace, ref: Ref, entry: OverlayEntry): void {
    if (wasLong(space, entry)) noteReplaced(this.slab, ref, undefined);
    this.dirty.afterChange(space, ref);
  }

  /** Moves the cached page at `ref` to the slot `space` under `key`, without copying its bytes. The page must be in no dirty list. */
  movePage(ref: Ref, space: SlotSpace, key: PageKey): void {
    const { buf, words } = this.slab.chunkOf(ref);
    const at = this.slab.wordOf(ref);
    const old = this.index.findPage(space.generation, key, 0);
    this.index.remove(ref);
    let flags = (words[at + WORD_FLAGS] as number) & ~(FLAG_DIRTY | FLAG_PARITY);
    if (old !== 0) {
      this.dirty.beforeChange(space, old);
      flags |= this.flagsOf(old) & (FLAG_DIRTY | FLAG_PARITY);
      words[at + WORD_DIRTY_POSITION] = this.positionOf(old);
      this.drop(old);
    }
    words[at + WORD_FLAGS] = flags;
    words[at + WORD_HASH] = key.hash;
    words[at + WORD_GENERATION] = space.generation;
    copyBytes(key.bytes, 0, PAGE_KEY_BYTES, buf, (at << 2) + ENTRY_HEADER_BYTES);
    this.index.insert(ref);
    this.dirty.afterChange(space, ref);
  }

  /** Frees the slab items that a commit of several entries has replaced. */
  endCommit(): void {
    if (this.#retired.length === 0) return;
    for (const ref of this.#retired) this.slab.free(ref);
    this.#retired.length = 0;
  }

  /**
   * Caches an entry that a transaction read from the database.
   * The entry starts without FLAG_REFERENCED, so it is evicted early unless it is read again.
   */
  insertLoaded(space: SlotSpace, entry: OverlayEntry): void {
    const made = this.#make(space.generation, entry, entry.bodyEnd - entry.bodyStart);
    if (entry.existed) this.#copyValue(made, entry);
    else this.#setAbsent(made);
    if (entry.stored?.head !== undefined) noteRead(this.slab, made, entry.stored.head);
    this.slab.chunkOf(made).words[this.slab.wordOf(made) + WORD_FLAGS] = this.flagsOf(made) & ~FLAG_REFERENCED;
    this.index.insert(made);
    if (entry.pageFlag === 0) this.#startProbation(made, mixEntryHash(entry.hash, space.generation, 0));
  }

  /** Caches a record or page that was loaded for a waiting command. Does nothing if the key has been cached meanwhile. */
  insertRead(loaded: LoadedEntry): void {
    const { generation, pageFlag, hash, key, value } = loaded;
    if (this.index.findLoaded(loaded) !== 0) return;
    const made = this.slab.allocate(itemBytes(key.length, value?.length ?? 0, pageFlag));
    this.#writeHeader(made, {
      generation,
      hash,
      flags: pageFlag | key.length | (pageFlag === 0 ? USE_FLAGS : FLAG_REFERENCED),
      length: value?.length ?? 0,
    });
    const { buf } = this.slab.chunkOf(made);
    const at = (this.slab.wordOf(made) << 2) + ENTRY_HEADER_BYTES;
    copyBytes(key, 0, key.length, buf, at);
    if (value) buf.set(value, at + key.length);
    else this.#setAbsent(made);
    if (loaded.head !== undefined) noteRead(this.slab, made, loaded.head);
    this.index.insert(made);
    if (pageFlag === 0) this.#startProbation(made, mixEntryHash(hash, generation, 0));
  }

  /**
   * Caches a record that another replica has sent, and that equals the stored one. Its key must have no entry.
   * `flags` are its warm mark, and FLAG_REFERENCED if the sender has used it. It gets no probation and no body map.
   */
  insertWarmed(
    { buf, keyStart, keyEnd, valueStart, valueEnd }: EntryView,
    { generation, hash, flags }: { readonly generation: Generation; readonly hash: number; readonly flags: number },
  ): void {
    assert(this.index.find(generation, hash, buf, keyStart, keyEnd) === 0, "a warmed record replaces no entry");
    const [keyBytes, length] = [keyEnd - keyStart, valueEnd - valueStart];
    const made = this.slab.allocate(itemBytes(keyBytes, length, 0));
    this.#writeHeader(made, { generation, hash, flags: flags | keyBytes, length });
    const to = this.slab.chunkOf(made).buf;
    const at = (this.slab.wordOf(made) << 2) + ENTRY_HEADER_BYTES;
    copyBytes(buf, keyStart, keyEnd, to, at);
    copyBytes(buf, valueStart, valueEnd, to, at + keyBytes);
    this.index.insert(made);
  }

  /** Gives an entry that was cached already the `flags` of `insertWarmed`. */
  markWarmed(ref: Ref, flags: number): void {
    this.slab.chunkOf(ref).words[this.slab.wordOf(ref) + WORD_FLAGS] = (this.flagsOf(ref) & ~WARM_MARK_MASK) | flags;
  }

  /** Puts a newly read record on probation (probation.ts), unless the cache still has room for every record. */
  #startProbation(ref: Ref, mixed: number): void {
    if (this.sizeBytes + 2 * this.#reserveBytes < this.limitBytes) return;
    this.#probation ??= new Probation(this.#cacheBytes);
    this.#probation.add(ref, mixed, this.slab.chunkOf(ref).itemBytes);
  }

  /** Shortens the probation queue to its limit. Each record that leaves is evicted, unless it was used again after being loaded. */
  #endProbations(probation: Probation): void {
    for (let steps = 0; probation.isOver(this.limitBytes) && steps < TRIM_STEPS; steps++) {
      const ref = probation.oldestRef;
      const isUnused = this.index.has(ref, probation.oldestMixed) && (this.flagsOf(ref) & FLAG_REFERENCED) === 0;
      probation.shift(isUnused && this.#tryEvict(ref));
    }
  }

  /** Marks entry `position` of a frozen set as clean after its flush. Frees the entry if it is no longer needed. */
  settle(space: SlotSpace, frozen: FrozenSet, position: number): void {
    const ref = frozen.list.refs[position] as number;
    if (ref === 0) return;
    const isDropped = this.isOfTrees(ref, frozen.droppedTrees);
    this.readers.beforeClean(ref, !isDropped);
    this.dirty.clean(frozen, position);
    const flags = this.flagsOf(ref);
    if (flags & LONG_FLAGS) noteFlushed(this.slab, ref);
    if (flags & FLAG_ABSENT) {
      if (space.isComplete) this.drop(ref);
      else this.stubs.noteDeparture(this.slab, ref);
    } else if (isDropped) {
      space.sizeBytes -= this.sizeOf(ref);
      space.deadBytes?.noteCollected(this.#treeOf(ref), this.sizeOf(ref));
      this.drop(ref);
    } else if (space.expiryGaps !== undefined && (flags & FLAG_PAGE) === 0) {
      const valueStart = (this.slab.wordOf(ref) << 2) + ENTRY_HEADER_BYTES + (flags & KEY_LENGTH_MASK);
      space.expiryGaps.noteStored(this.hashOf(ref), this.slab.chunkOf(ref).buf, valueStart);
    }
  }

  /** Whether the entry is a page of one of these trees. */
  isOfTrees(ref: Ref, trees: ReadonlySet<TreeId>): boolean {
    if (trees.size === 0 || (this.flagsOf(ref) & FLAG_PAGE) === 0) return false;
    return trees.has(this.#treeOf(ref));
  }

  #treeOf(page: Ref): TreeId {
    return this.slab.chunkOf(page).buf.readUIntBE((this.slab.wordOf(page) << 2) + ENTRY_HEADER_BYTES, 6);
  }

  /**
   * Frees the cache entries in the dirty lists that `DirtyTracker.abandon` has returned.
   * Otherwise these discarded changes would become visible again if the slot were reverted to their generation.
   */
  dropListed(lists: readonly DirtyList[]): void {
    for (const { refs, count } of lists) {
      for (const ref of refs.subarray(0, count)) {
        if (ref === 0) continue;
        this.readers.beforeClean(ref, false);
        this.drop(ref);
      }
    }
  }

  /** Frees an entry. */
  drop(ref: Ref): void {
    if (this.pins.count > 0) this.pins.beforeDrop(this.slab, ref);
    this.stubs.noteDeparture(this.slab, ref);
    this.index.remove(ref);
    this.slab.free(ref);
  }

  /**
   * Brings the cache back within its limit. Call it only between commands, because it invalidates all Views into the cache.
   * If too many entries are dirty, the cache stays above its limit until they are flushed.
   */
  trim(): void {
    const { slab } = this;
    slab.unpinAll();
    if (this.#probation !== undefined) this.#endProbations(this.#probation);
    if (this.sizeBytes + slab.chunkBytes <= this.limitBytes && !slab.isCrowded) return;
    const lastRound = this.#roundCount + TRIM_ROUNDS;
    for (let steps = 0; slab.usedBytes - slab.liveBytes < this.#reserveBytes && steps < TRIM_STEPS; steps++) {
      if (this.#roundCount === lastRound) break;
      this.#advance();
    }
    if (this.sizeBytes > this.limitBytes || slab.isCrowded) this.#giveChunksBack(TRIM_STEPS, lastRound);
  }

  /** Brings the cache within its limit at once, as far as dirty entries and pinned chunks allow. */
  shrink(): void {
    this.#giveChunksBack(Number.POSITIVE_INFINITY, this.#roundCount + TRIM_ROUNDS);
  }

  #giveChunksBack(maxSteps: number, lastRound: number): void {
    const { slab } = this;
    for (let steps = 0; (this.sizeBytes > this.limitBytes || slab.isCrowded) && steps < maxSteps;) {
      if (this.compact()) {
        steps += 64;
        continue;
      }
      if (this.#roundCount === lastRound) return;
      for (let i = 0; i < 64 && this.#roundCount < lastRound; i++) this.#advance();
      steps += 64;
    }
  }

  /**
   * Checks the next `count` slab items from the cursor `hand` on, and frees those that belong to dropped generations.
   * Advances `hand`, and returns true once it has passed the last chunk.
   */
  sweep(hand: { chunk: number; item: number }, count: number): boolean {
    const { chunks } = this.slab;
    for (let steps = 0; steps < count; steps++) {
      const chunk = chunks[hand.chunk];
      if (chunk === undefined || hand.item >= chunk.startedCount) {
        hand.chunk++;
        hand.item = 0;
        if (hand.chunk >= chunks.length) return true;
        continue;
      }
      const at = (hand.item * chunk.itemBytes) >>> 2;
      const ref = chunk.refOf(hand.item++);
      if ((chunk.words[at] as number) >= 0) continue;
      if (!this.#spaces.has(chunk.words[at + WORD_GENERATION] as number)) this.drop(ref);
    }
    return false;
  }

  /** Advances the CLOCK eviction by one slab item. The item is evicted if it is clean and was not used since the previous pass. */
  #advance(): void {
    const { chunks } = this.slab;
    let chunk = chunks[this.#handChunk];
    while (chunk === undefined || this.#handItem >= chunk.startedCount || this.slab.isPinned(chunk)) {
      this.#handItem = 0;
      this.#handChunk++;
      if (this.#handChunk >= chunks.length) {
        this.#handChunk = 0;
        this.#roundCount++;
        return;
      }
      chunk = chunks[this.#handChunk];
    }
    this.#tryEvict(chunk.refOf(this.#handItem++));
  }

  /**
   * Tries to evict an entry, and returns whether it did. Free items and dirty entries are skipped.
   * A recently used entry only loses its FLAG_REFERENCED.
   */
  #tryEvict(ref: Ref): boolean {
    const chunk = this.slab.chunkOf(ref);
    const at = this.slab.wordOf(ref);
    const flags = chunk.words[at + WORD_FLAGS] as number;
    // Skip a free item. An allocated item has the sign bit set, so its flags are negative.
    if (flags >= 0) return false;
    const space = this.#spaces.get(chunk.words[at + WORD_GENERATION] as number);
    if (space !== undefined) {
      if (flags & FLAG_DIRTY) return false;
      if (flags & FLAG_REFERENCED) {
        chunk.words[at + WORD_FLAGS] = flags & ~FLAG_REFERENCED;
        return false;
      }
    }
    this.evict(ref, space);
    return true;
  }

  /** Evicts a clean entry of `space`, or an entry that belongs to no slot. Call it only between commands. */
  evict(ref: Ref, space: SlotSpace | undefined): void {
    if (space !== undefined) {
      const flags = this.flagsOf(ref);
      assert((flags & FLAG_DIRTY) === 0, "a dirty entry of a live slot is never evicted");
      if ((flags & FLAG_ABSENT) === 0) space.isComplete = false;
      if ((flags & (FLAG_ABSENT | FLAG_PAGE)) === 0 && space.isTracked)
        this.#evicted.add(space.generation, this.hashOf(ref) | 0);
    }
    this.evictionCount++;
    this.drop(ref);
  }

  /** Evicts all clean entries of a slot at once. It walks the whole cache, so it is only for emergencies. */
  evictClean(space: SlotSpace): void {
    for (const chunk of this.slab.chunks) {
      for (let item = 0; chunk !== undefined && item < chunk.startedCount; item++) {
        const at = (item * chunk.itemBytes) >>> 2;
        const isClean = ((chunk.words[at + WORD_FLAGS] as number) & (ALLOCATED | FLAG_DIRTY)) === ALLOCATED;
        if (isClean && chunk.words[at + WORD_GENERATION] === (space.generation | 0))
          this.evict(chunk.refOf(item), space);
      }
    }
  }

  /** Releases one chunk by moving its entries into the free items of others. Returns false if none can be released. */
  compact(): boolean {
    return this.slab.compact(this.#moved);
  }

  #entryMoved(from: Ref, to: Ref): void {
    this.index.replace(from, to);
    const { words } = this.slab.chunkOf(to);
    const at = this.slab.wordOf(to);
    if (((words[at + WORD_FLAGS] as number) & FLAG_DIRTY) === 0) return;
    const space = this.#spaces.get(words[at + WORD_GENERATION] as number);
    if (space !== undefined) this.dirty.moved(space, to);
  }

  /**
   * Allocates a slab item and writes its header and key. If `entry` already has an item, the new item inherits its dirty state
   * and its position in the dirty list.
   */
  #make(generation: Generation, entry: OverlayEntry, valueBytes: number): Ref {
    const { keyBuf, keyStart, keyEnd, ref: previous } = entry;
    const keyBytes = keyEnd - keyStart;
    const made = this.slab.allocate(itemBytes(keyBytes, valueBytes, entry.pageFlag));
    const { words, buf } = this.slab.chunkOf(made);
    const at = this.slab.wordOf(made);
    let flags = ALLOCATED | FLAG_REFERENCED | entry.pageFlag | keyBytes;
    if (previous !== 0) {
      const old = this.slab.chunkOf(previous).words;
      const from = this.slab.wordOf(previous);
      flags |= (old[from + WORD_FLAGS] as number) & ~(FLAG_ABSENT | FLAG_AWAITED | KEY_LENGTH_MASK);
      words[at + 4] = old[from + 4] as number;
    }
    words[at + WORD_FLAGS] = flags;
    words[at + WORD_LENGTH] = valueBytes;
    words[at + WORD_HASH] = entry.hash;
    words[at + WORD_GENERATION] = generation;
    copyBytes(keyBuf, keyStart, keyEnd, buf, (at << 2) + ENTRY_HEADER_BYTES);
    return made;
  }

  #writeHeader(
    ref: Ref,
    header: { readonly generation: Generation; readonly hash: number; readonly flags: number; readonly length: number },
  ): void {
    const { words } = this.slab.chunkOf(ref);
    const at = this.slab.wordOf(ref);
    words[at + WORD_FLAGS] = ALLOCATED | header.flags;
    words[at + WORD_LENGTH] = header.length;
    words[at + WORD_HASH] = header.hash;
    words[at + WORD_GENERATION] = header.generation;
  }

  #setAbsent(ref: Ref): void {
    const { words } = this.slab.chunkOf(ref);
    const at = this.slab.wordOf(ref);
    words[at + WORD_FLAGS] = (words[at + WORD_FLAGS] as number) | FLAG_ABSENT;
    words[at + WORD_LENGTH] = 0;
  }

  /**
   * Copies the value of `entry` into the item at `ref`. The body is copied first, because it may lie in this same item, where the
   * new header could overwrite it.
   */
  #copyValue(ref: Ref, entry: OverlayEntry): void {
    const { buf, words } = this.slab.chunkOf(ref);
    const at = this.slab.wordOf(ref);
    const start = (at << 2) + ENTRY_HEADER_BYTES + ((words[at + WORD_FLAGS] as number) & KEY_LENGTH_MASK);
    const { head } = entry;
    copyBytes(entry.body, entry.bodyStart, entry.bodyEnd, buf, start + head.length);
    for (let i = 0; i < head.length; i++) buf[start + i] = head[i] as number;
  }

  #replace(ref: Ref, by: Ref, isAlone: boolean): void {
    this.index.replace(ref, by);
    if (isAlone) this.slab.free(ref);
    else this.#retired.push(ref);
  }
}

function itemBytes(keyBytes: number, valueBytes: number, pageFlag: number): number {
  return ENTRY_HEADER_BYTES + keyBytes + valueBytes + mapRoomFor(valueBytes, pageFlag);
}

/**
 * Whether the record that `entry` replaces may be a long record, with a body in the database.
 * `oldBytes` includes the key, so the result can be a false positive. The flush then merely deletes a body that does not exist.
 */
function wasLong(space: SlotSpace, entry: OverlayEntry): boolean {
  if (entry.isBlind) return space.approximation?.hasBodies === true;
  return entry.oldBytes >= LONG_RECORD_BYTES && entry.pageFlag === 0;
}

function copyBytes(from: Buffer, start: number, end: number, to: Buffer, at: number): void {
  if (end - start > LOOP_COPY_BYTES || from === to) {
    from.copy(to, at, start, end);
    return;
  }
  let out = at;
  for (let i = start; i < end; i++) to[out++] = from[i] as number;
}
