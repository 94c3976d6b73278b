/**
 * The node's stubs (docs/decisions/0097-overwrites-and-expiry.md#stubs). A stub is what a write must know of an uncached record: its type, expiry and
 * length. With it, an exact slot overwrites, deletes and expires the record without reading the disk.
 * A key without a stub is read as usual, so dropping a stub is always safe, and a missing stub never means a missing key.
 *
 * Invariants
 * 1. A stub is read only while its key has no cache entry. It then describes the stored record.
 * 2. A stored record changes only through the cache, and every departure from the cache replaces or removes the key's stub.
 *    So the stub of a cached key may be stale. A tombstone, a tree and a hash with field expiries leave no stub.
 * 3. A slot loses all its stubs when it is emptied, rolled back, replaced by a copy or closed (`SlotSpace.dropStubs`).
 * 4. No stub is made while a failed batch may still appear in the database (`SlotSpace.isInDoubt`).
 * 5. A sweep stores what it has read only if the slot has finished no flush since the read began (stub-sweep.ts).
 * 6. Every decision whether to read a record asks `find`: the lookup, the write, `wouldMiss`, read-ahead and pins.
 * 7. Stubs stay within their budget, and only slots with exact counts have any.
 *
 * A sample of the used stubs is compared with the database all the same (stub-check.ts).
 */

import { assert } from "../../base/assert.ts";
import type { BufferRange } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import {
  ENTRY_HEADER_BYTES,
  FLAG_ABSENT,
  FLAG_DIRTY,
  FLAG_PAGE,
  KEY_LENGTH_MASK,
  WORD_FLAGS,
  WORD_GENERATION,
  WORD_HASH,
  WORD_LENGTH,
} from "../cache/cache-entry.ts";
import type { Ref, Slab } from "../cache/slab.ts";
import { isRecordExpired } from "../format/record-format.ts";
import { wholeRecordBytes } from "../long-records/head.ts";
import type { StoredValue } from "../long-records/point-reads.ts";
import type { SlotSpace } from "../slot-space.ts";
import type { RecordNeed } from "../transaction.ts";
import { Repeats } from "./repeats.ts";
import { BYTES_PER_KEY, fitsStub, SlotStubs, type Stub, type StubMemory } from "./slot-stubs.ts";
import { StubDemand } from "./stub-demand.ts";

const UPDATE_MS = 500;
/** A sweep starts only if this share of the budget is free, or all that its slot needs. Otherwise it would gain little. */
const SWEEP_ROOM_SHARE = 1 / 16;

/** See cache/elastic-cache.ts, which sets these. */
export interface StubLimits {
  /** The most memory that the stubs may have. */
  readonly budgetBytes: number;
  /** The part of the budget that is not taken from the record cache. */
  readonly spareBytes: number;
  /** The size up to which the process has memory for them now. Stubs above it are kept, but get no more. */
  readonly leftBytes: number;
}

interface StubLookup {
  readonly space: SlotSpace;
  readonly key: BufferRange;
  readonly need: RecordNeed;
}

export function isStubEnough(need: RecordNeed): boolean {
  return need !== "value" && need !== "cached";
}

export class Stubs implements StubMemory {
  sizeBytes = 0;
  /** The lookups that stubs have answered since the start. */
  useCount = 0;
  limits: StubLimits = { budgetBytes: 0, spareBytes: 0, leftBytes: 0 };
  onResize: () => void = () => {};
  readonly demand = new StubDemand();
  readonly repeats = new Repeats();
  /** Slots by the low 32 bits of their generation. The map also has the drafts. */
  readonly #spaces: ReadonlyMap<number, SlotSpace>;
  /** The slots in which a stub has differed from the database. They get no more stubs. */
  readonly #distrusted = new WeakSet<SlotSpace>();
  /** False only if no slot has stubs, which spares each eviction the lookup of its slot. */
  #isInUse = false;
  #nextUpdateMs = 0;

  constructor(spaces: ReadonlyMap<number, SlotSpace>) {
    this.#spaces = spaces;
  }

  /** The memory that the record cache lacks because of stubs. */
  get borrowedBytes(): number {
    return Math.max(0, this.sizeBytes - this.limits.spareBytes);
  }

  /** Returns the stub of a key that has no cache entry, if it has one that satisfies `need`. `hash` is salted. */
  find({ space, key, need }: StubLookup, hash: number): Stub | undefined {
    return space.stubs !== undefined && isStubEnough(need) ? space.stubs.find(hash, key) : undefined;
  }

  noteUsed({ table }: SlotSpace): void {
    this.useCount++;
    this.demand.of(table).savedCount++;
  }

  /** Counts a read of a record or page from the database. */
  noteRead(space: SlotSpace, { value, head }: StoredValue, wouldStubDo: boolean): void {
    const buf = head ?? value;
    if (buf === undefined) return;
    const isAvoidable =
      wouldStubDo &&
      this.#mayHaveStubs(space) &&
      fitsStub({ buf, start: 0, sizeBytes: wholeRecordBytes(buf, 0, buf.length) });
    if (isAvoidable) this.demand.of(space.table).avoidableCount++;
    else this.demand.otherCount++;
  }

  /** Must be called before the cache frees the entry at `ref`. For a tombstone, an earlier call frees the stub's memory sooner. */
  noteDeparture(slab: Slab, ref: Ref): void {
    if (!this.#isInUse) return;
    const { buf, words } = slab.chunkOf(ref);
    const at = slab.wordOf(ref);
    const flags = words[at + WORD_FLAGS] as number;
    const hash = words[at + WORD_HASH] as number;
    const space = flags & FLAG_PAGE ? undefined : this.#spaces.get(words[at + WORD_GENERATION] as number);
    if (space?.stubs === undefined || !space.stubs.isReached(hash)) return;
    const start = (at << 2) + ENTRY_HEADER_BYTES;
    const key = { buf, start, end: start + (flags & KEY_LENGTH_MASK) };
    // A failed batch that has appeared later may have removed an expired record, although the cache has read it meanwhile.
    const isStored = (flags & (FLAG_ABSENT | FLAG_DIRTY)) === 0 && !isRecordExpired(buf, key.end, space.nowMs);
    if (!isStored || space.isInDoubt) space.stubs.remove(hash, key);
    else space.stubs.put(hash, key, { buf, start: key.end, sizeBytes: words[at + WORD_LENGTH] as number });
  }

  /** Opens and frees the stubs of the node's slots as their demand changes. Returns false if that is not due yet. */
  update(clock: Clock, spaces: () => Iterable<SlotSpace>): boolean {
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#nextUpdateMs) return false;
    this.#nextUpdateMs = nowMs + UPDATE_MS;
    this.demand.update(nowMs, this.borrowedBytes);
    this.#isInUse = false;
    for (const space of spaces()) {
      if (!this.#wantsStubs(space)) space.dropStubs();
      else space.stubs ??= new SlotStubs(space, clock.wallMs(), this);
      this.#isInUse ||= space.stubs !== undefined;
    }
    this.shrinkTo(this.#allowedBytes);
    assert(this.#isInUse || this.sizeBytes === 0, "only open slots have stubs");
    return true;
  }

  /** Whether a sweep of the slot may begin, and is worth its reads. */
  needsSweep(space: SlotSpace): boolean {
    if (space.stubs?.sweepFrom === undefined || space.isInDoubt || !this.demand.wantsSweep(space.table)) return false;
    const missingBytes = BYTES_PER_KEY * space.keyCount - space.stubs.sizeBytes;
    return this.#roomBytes > Math.max(0, Math.min(missingBytes, SWEEP_ROOM_SHARE * this.limits.budgetBytes));
  }

  /** Returns the memory that would cover all keys of the tables that want stubs. */
  measureNeededBytes(): number {
    if (!this.#isInUse) return 0;
    const wanting = this.#spaces.values().filter((space) => space.stubs !== undefined);
    return wanting.reduce((sum, { keyCount }) => sum + BYTES_PER_KEY * keyCount, 0);
  }

  /** Frees stubs until they take at most `sizeBytes`. Safe to call during a command. */
  shrinkTo(sizeBytes: number): void {
    if (this.sizeBytes <= sizeBytes) return;
    for (const { stubs } of this.#spaces.values()) stubs?.free(this.sizeBytes - sizeBytes);
  }

  /** Drops the slot's stubs, and makes no more until the slot is opened again. */
  distrust(space: SlotSpace): void {
    this.#distrusted.add(space);
    space.dropStubs();
  }

  tryTake(sizeBytes: number): boolean {
    if (sizeBytes > this.#roomBytes) return false;
    this.sizeBytes += sizeBytes;
    this.onResize();
    return true;
  }

  release(sizeBytes: number): void {
    this.sizeBytes -= sizeBytes;
    assert(this.sizeBytes >= 0, "stubs return only what they have taken");
    this.onResize();
  }

  get #allowedBytes(): number {
    return Math.min(this.limits.budgetBytes, this.limits.spareBytes + this.demand.borrowableBytes);
  }

  get #roomBytes(): number {
    return Math.min(this.#allowedBytes, this.limits.leftBytes) - this.sizeBytes;
  }

  #mayHaveStubs(space: SlotSpace): boolean {
    return space.approximation === undefined && !this.#distrusted.has(space);
  }

  #wantsStubs(space: SlotSpace): boolean {
    return this.demand.wantsStubs(space.table) && this.#mayHaveStubs(space);
  }
}
