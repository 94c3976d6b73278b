/**
 * Keeps records and pages in memory for a command that waits for many disk reads. The cache still evicts a pinned entry, but the
 * entry's pin then gets a copy. If the command needs only a record's header, only that is copied, so its values may exceed the cache.
 *
 * Invariants
 * 1. A copy is valid only while its entry is not cached. Every write enters the cache, and every departure replaces the copy.
 * 2. No whole value is copied once such copies take `limitBytes`. A record then leaves only its header, and a page nothing.
 */

import { getHeapStatistics } from "node:v8";
import { assert } from "../../base/assert.ts";
import { copyOfRange } from "../../base/bytes/bytes.ts";
import {
  ENTRY_HEADER_BYTES,
  FLAG_ABSENT,
  FLAG_DIRTY,
  FLAG_PAGE,
  KEY_LENGTH_MASK,
  mixEntryHash,
  WORD_FLAGS,
  WORD_GENERATION,
  WORD_HASH,
  WORD_LENGTH,
} from "../cache/cache-entry.ts";
import type { Ref, Slab } from "../cache/slab.ts";
import { isRecordTree, MAX_HEADER_BYTES } from "../format/record-format.ts";
import { headerOfHead, wholeRecordBytes } from "../long-records/head.ts";
import type { SlotSpace } from "../slot-space.ts";

/** Pins may take a fifth of V8's heap. Each takes about PIN_BYTES and its key. */
const MAX_HEAP_BYTES = getHeapStatistics().heap_size_limit / 5;
const PIN_BYTES = 224;
/** A record up to this size is always copied whole, into a string, which takes less of the heap than a Buffer. */
const SHORT_VALUE_BYTES = 64;

/** Identifies a cache entry in its slot's current generation. */
export interface EntryName {
  readonly space: SlotSpace;
  readonly pageFlag: number;
  readonly hash: number;
  readonly key: Buffer;
}

export interface PinnedCopy {
  /** Undefined if the record does not exist. Shorter than `sizeBytes` if only the record's header was kept. */
  readonly value: Buffer | undefined;
  readonly sizeBytes: number;
  readonly pin: Pin;
}

export interface Pin {
  /** The entry's `mixEntryHash`. */
  readonly mixed: number;
  /** The low 32 bits of the generation. */
  readonly generation: number;
  readonly pageFlag: number;
  /** The key as Latin-1. */
  readonly key: string;
  /** The next pin with the same `mixed`. */
  next: Pin | undefined;
  holderCount: number;
  needsValue: boolean;
  /** The slot's `settleCount` when the entry was pinned, or undefined if the entry has left the cache since. */
  settleCount: number | undefined;
  /** The value with which the entry last left the cache. A string is Latin-1, and is empty for an absent record. */
  copy: Buffer | string | undefined;
  sizeBytes: number;
  /** How many lookups the copy has answered while no command held the pin. */
  useCount: number;
}

export class Pins {
  count = 0;
  /** The sum of all pins' holders. */
  holdCount = 0;
  limitBytes = 0;
  readonly #byHash = new Map<number, Pin>();
  #copiedBytes = 0;
  #heapBytes = 0;
  readonly #isCached: (entry: EntryName) => boolean;

  constructor(isCached: (entry: EntryName) => boolean) {
    this.#isCached = isCached;
  }

  /** Whether further values may be lost although they are pinned. */
  get isFull(): boolean {
    return this.#copiedBytes >= this.limitBytes;
  }

  get hasRoom(): boolean {
    return this.#heapBytes < MAX_HEAP_BYTES;
  }

  /** Returns the entry's pin, which must be released. Returns undefined if there are too many pins. */
  take(entry: EntryName, needsValue: boolean): Pin | undefined {
    const pin = this.#find(entry) ?? this.#add(entry);
    if (pin === undefined) return undefined;
    pin.holderCount++;
    this.holdCount++;
    pin.needsValue ||= needsValue;
    pin.settleCount ??= entry.space.settleCount;
    return pin;
  }

  release(pin: Pin): void {
    assert(pin.holderCount > 0, "a pin is released only by its holders");
    this.holdCount--;
    if (--pin.holderCount > 0) return;
    this.#dropCopy(pin);
    this.count--;
    this.#heapBytes -= PIN_BYTES + pin.key.length;
    assert(this.count > 0 || this.#copiedBytes + this.#heapBytes === 0, "without pins, no memory is counted");
    let before = this.#byHash.get(pin.mixed) as Pin;
    if (before !== pin) {
      while (before.next !== pin) before = before.next as Pin;
      before.next = pin.next;
    } else if (pin.next === undefined) this.#byHash.delete(pin.mixed);
    else this.#byHash.set(pin.mixed, pin.next);
  }

  /** Returns the copy of an entry that is not cached, if there is one. */
  findCopy(entry: EntryName, needsValue: boolean): PinnedCopy | undefined {
    const pin = this.#find(entry);
    if (pin?.copy === undefined) return undefined;
    assert(!this.#isCached(entry), "a copy is used only while its entry is not cached");
    const { copy, sizeBytes } = pin;
    if (needsValue && copy.length < sizeBytes) return undefined;
    if (typeof copy !== "string") return { value: copy, sizeBytes, pin };
    return { value: copy === "" ? undefined : Buffer.from(copy, "latin1"), sizeBytes, pin };
  }

  /** Gives the pin of an uncached long record the header in that record's stored head, unless it has a copy. */
  copyHead(pin: Pin, head: Buffer): void {
    assert(pin.holderCount > 0 && pin.pageFlag === 0, "only the pin of a record gets a header");
    if (pin.copy !== undefined) return;
    pin.copy = headerOfHead(head).toString("latin1");
    pin.sizeBytes = wholeRecordBytes(head, 0, head.length);
  }

  /**
   * Whether a disk read that began at the slot's `settleCount` may be cached in spite of later flushes.
   * That is so if the entry was pinned all the time and has not left the cache, because a newer value would still be there.
   */
  coversRead(entry: EntryName, settleCount: number): boolean {
    return (this.#find(entry)?.settleCount ?? Number.POSITIVE_INFINITY) <= settleCount;
  }

  /** Must be called before the cache frees the entry at `ref`. A dirty entry is being rolled back, and leaves no copy. */
  beforeDrop(slab: Slab, ref: Ref): void {
    const { buf, words } = slab.chunkOf(ref);
    const at = slab.wordOf(ref);
    const flags = words[at + WORD_FLAGS] as number;
    const generation = (words[at + WORD_GENERATION] as number) | 0;
    const pageFlag = flags & FLAG_PAGE;
    const first = this.#byHash.get(mixEntryHash(words[at + WORD_HASH] as number, generation, pageFlag));
    const keyStart = (at << 2) + ENTRY_HEADER_BYTES;
    const start = keyStart + (flags & KEY_LENGTH_MASK);
    const pin = first && findInChain(first, { generation, pageFlag, key: buf.toString("latin1", keyStart, start) });
    if (pin === undefined) return;
    this.#dropCopy(pin);
    pin.settleCount = undefined;
    pin.sizeBytes = flags & FLAG_ABSENT ? 0 : (words[at + WORD_LENGTH] as number);
    if ((flags & FLAG_DIRTY) === 0) this.#copy(pin, buf, start);
  }

  #copy(pin: Pin, buf: Buffer, start: number): void {
    assert(pin.copy === undefined, "a departure from the cache replaces the copy");
    const { sizeBytes } = pin;
    const isRecord = pin.pageFlag === 0;
    // A record in tree form is short, and deleting it needs its descriptors.
    if (isRecord && (sizeBytes <= SHORT_VALUE_BYTES || isRecordTree(buf, start))) {
      pin.copy = buf.toString("latin1", start, start + sizeBytes);
    } else if (pin.needsValue && !this.isFull && sizeBytes > 0) {
      pin.copy = copyOfRange(buf, start, start + sizeBytes);
      this.#copiedBytes += sizeBytes;
    } else if (isRecord) pin.copy = buf.toString("latin1", start, start + MAX_HEADER_BYTES);
  }

  #dropCopy(pin: Pin): void {
    if (typeof pin.copy === "object") this.#copiedBytes -= pin.copy.length;
    pin.copy = undefined;
    pin.useCount = 0;
  }

  #find({ space, pageFlag, hash, key }: EntryName): Pin | undefined {
    const first = this.#byHash.get(mixEntryHash(hash, space.generation, pageFlag));
    return first && findInChain(first, { generation: space.generation | 0, pageFlag, key: key.toString("latin1") });
  }

  #add({ space, pageFlag, hash, key }: EntryName): Pin | undefined {
    if (!this.hasRoom) return undefined;
    const mixed = mixEntryHash(hash, space.generation, pageFlag);
    const pin: Pin = {
      mixed,
      generation: space.generation | 0,
      pageFlag,
      key: key.toString("latin1"),
      next: this.#byHash.get(mixed),
      holderCount: 0,
      needsValue: false,
      settleCount: undefined,
      copy: undefined,
      sizeBytes: 0,
      useCount: 0,
    };
    this.#byHash.set(mixed, pin);
    this.count++;
    this.#heapBytes += PIN_BYTES + key.length;
    return pin;
  }
}

function findInChain(first: Pin, name: Pick<Pin, "generation" | "pageFlag" | "key">): Pin | undefined {
  for (let pin: Pin | undefined = first; pin !== undefined; pin = pin.next) {
    if (pin.key === name.key && pin.generation === name.generation && pin.pageFlag === name.pageFlag) return pin;
  }
  return undefined;
}
