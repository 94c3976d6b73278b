/**
 * Reads and edits the inline form of a collection directly in its encoded bytes (docs/formats/inline-collections.md).
 *
 *   payload   count varint · entry …
 *   entry     [prefix] · length varint · name · [length varint · value]
 *
 * Only a sorted set has a prefix, its score. Only a hash has a value.
 *
 * Invariants
 * 1. A change that would grow the payload beyond the limits of its feature `level` is refused.
 *    The caller then switches to a tree.
 * 2. A change that does not grow the payload always fits, even if the record was written at a higher feature level.
 * 3. After a change, the cursor's current entry is no longer valid.
 */

import { copyRange } from "../../base/bytes/bytes.ts";
import { readVarint, varintSize, writeVarint } from "../../base/bytes/varint.ts";
import { EntryTable } from "./entry-table.ts";
import { InlineBytes } from "./inline-bytes.ts";
import { fitsInline } from "./inline-limits.ts";

/**
 * After this many linear searches, `find` computes a hash ("tag") of every name, to speed up further searches.
 * That is the break-even point: hashing all names costs about as much as this many searches.
 */
const SEARCHES_WITHOUT_TAGS = 8;
const CACHE_LINE_BYTES = 64;

/**
 * The cache of entry offsets. To save memory, all inline collections share it: a single SUNION may open thousands of them.
 * It describes one collection at a time, so switching to another collection means scanning that one's entries again.
 */
const table = new EntryTable();

export abstract class InlineEntries extends InlineBytes {
  count = 0;
  /** The feature level of the write. */
  level = 1;
  /** The current entry, which `find`, `at` or `next` has chosen: its position, and its parts in `buf`. */
  index = 0;
  entryStart = 0;
  nameStart = 0;
  nameEnd = 0;
  valueStart = 0;
  entryEnd = 0;
  readonly #prefixBytes: number;
  readonly #hasValues: boolean;
  /**
   * Identifies this object as the current owner of the shared EntryTable.
   * If the table referred to `this` instead, it would keep this object's buffers from being garbage-collected.
   */
  readonly #identity = {};
  /** The hash ("tag") of the name that `find` last searched by hash. `insertEntry` reuses it instead of hashing the name again. */
  protected searchedTag = 0;

  constructor({ prefixBytes = 0, hasValues = false }: { prefixBytes?: number; hasValues?: boolean } = {}) {
    super();
    this.#prefixBytes = prefixBytes;
    this.#hasValues = hasValues;
  }

  /** Opens the payload `buf[payloadStart, payloadEnd)` in place, without copying it. */
  attach(buf: Buffer, payloadStart: number, payloadEnd: number): void {
    this.count = readVarint(buf, payloadStart);
    this.show(buf, payloadStart + varintSize(this.count), payloadEnd);
    table.reset(this.#identity);
  }

  /** Resets to no entries, without overwriting the previous entries' bytes. */
  clear(): void {
    this.count = 0;
    this.show();
    table.reset(this.#identity);
  }

  /** The size of the payload, with its count. */
  sizeBytes(): number {
    return varintSize(this.count) + this.end - this.start;
  }

  /** Writes the count in front of the entries, and returns the payload's offset in `buf`. The payload ends at `end`. */
  finish(): number {
    const payloadStart = this.countOffset(varintSize(this.count));
    writeVarint(this.buf, payloadStart, this.count);
    return payloadStart;
  }

  /** Makes `next` go to the first entry. */
  rewind(): void {
    this.index = -1;
    this.entryEnd = this.start;
  }

  /** Positions the cursor so that `next` moves to the entry at `index`. */
  seek(index: number): void {
    this.index = index - 1;
    this.entryEnd = this.offsetOf(index);
  }

  /** Goes to the next entry. Returns false at the end. */
  next(): boolean {
    if (this.entryEnd >= this.end) return false;
    this.#read(this.index + 1, this.entryEnd);
    return true;
  }

  /** Goes to the entry of a position below `count`. */
  at(index: number): void {
    this.#read(index, this.offsetOf(index));
  }

  /** Goes to the entry with this name. Returns false if there is none. */
  find(name: Buffer, start: number, end: number): boolean {
    if (++this.ownTable().searchCount <= SEARCHES_WITHOUT_TAGS) return this.#findByWalk(name, start, end);
    if (!table.hasTags) this.#tagAll();
    const tag = this.tagOf(name, start, end);
    this.searchedTag = tag;
    for (let i = table.findTag(tag, 0); i >= 0; i = table.findTag(tag, i + 1)) {
      this.at(i);
      const isAsLong = this.nameEnd - this.nameStart === end - start;
      if (isAsLong && findDifference(this.buf, this.nameStart, name, start, end) < 0) return true;
    }
    return false;
  }

  /** Removes the current entry. */
  remove(): void {
    this.splice(this.entryStart, this.entryEnd, 0);
    this.ownTable().noteRemoved(this.index, this.index + 1);
    this.count--;
  }

  /** Removes the entries of the positions [from, to). */
  removeRange(from: number, to: number): void {
    this.splice(this.offsetOf(from), this.offsetOf(to), 0);
    this.ownTable().noteRemoved(from, to);
    this.count -= to - from;
  }

  /** Whether the payload stays inline with `count` entries and `addedBytes` more bytes. */
  protected fits(count: number, addedBytes: number): boolean {
    return addedBytes <= 0 || fitsInline(this.level, count, varintSize(count) + this.end - this.start + addedBytes);
  }

  /** Whether one more entry fits, with a name of this size and `restBytes` behind it. */
  protected fitsEntry(nameBytes: number, restBytes = 0): boolean {
    return this.fits(this.count + 1, this.#prefixBytes + varintSize(nameBytes) + nameBytes + restBytes);
  }

  /**
   * Inserts an entry at `index`, but writes only its name. The caller must fill in the prefix (a score) at `entryStart`, and the
   * `restBytes` bytes (a value) at `nameEnd`.
   * The name's hash is taken from the last `find`. So if the command has used `find`, the last call must have been for this name.
   */
  protected insertEntry(index: number, name: Buffer, start: number, end: number, restBytes = 0): void {
    const sizeBytes = this.#prefixBytes + varintSize(end - start) + end - start + restBytes;
    const at = this.offsetOf(index);
    const gap = this.splice(at, at, sizeBytes);
    const { buf } = this;
    this.entryStart = gap;
    this.nameEnd = copyRange(name, start, end, buf, writeVarint(buf, gap + this.#prefixBytes, end - start));
    this.count++;
    this.ownTable().noteInserted(index, sizeBytes);
    if (table.hasTags) table.setTag(index, this.searchedTag);
  }

  /**
   * Replaces the current entry's bytes from the offset `from` on with `bytes[start, end)`, prefixed by their length.
   * Returns false and changes nothing if they do not fit.
   */
  protected replaceRest(from: number, bytes: Buffer, start: number, end: number): boolean {
    const sizeBytes = varintSize(end - start) + end - start;
    const addedBytes = sizeBytes - (this.entryEnd - from);
    if (!this.fits(this.count, addedBytes)) return false;
    const gap = this.splice(from, this.entryEnd, sizeBytes);
    copyRange(bytes, start, end, this.buf, writeVarint(this.buf, gap, end - start));
    this.ownTable().noteResized(this.index, addedBytes);
    return true;
  }

  /** Returns the offset in `buf` of the entry at `index`, or `end` if there is no such entry. */
  protected offsetOf(index: number): number {
    if (index >= this.count) return this.end;
    if (index > this.ownTable().knownCount) this.#walkTo(index);
    return this.start + (table.offsets[index] as number);
  }

  protected ownTable(): EntryTable {
    if (table.owner !== this.#identity) table.reset(this.#identity);
    return table;
  }

  /** Returns a signed 32-bit hash of a name. It has no secret key: crafted collisions only make `find` as slow as a linear search. */
  protected tagOf(name: Buffer, start: number, end: number): number {
    let tag = end - start;
    let at = start;
    for (; at + 1 < end; at += 2)
      tag = Math.imul(tag ^ (name[at] as number) ^ ((name[at + 1] as number) << 8), 0x9e3779b1);
    if (at < end) tag = Math.imul(tag ^ (name[at] as number), 0x9e3779b1);
    return tag ^ (tag >>> 17);
  }

  #read(index: number, at: number): void {
    const { buf } = this;
    const lengthAt = at + this.#prefixBytes;
    const nameEnd = skipSized(buf, lengthAt);
    this.index = index;
    this.entryStart = at;
    this.nameStart = skipLength(buf, lengthAt);
    this.nameEnd = nameEnd;
    if (this.#hasValues) {
      this.valueStart = skipLength(buf, nameEnd);
      this.entryEnd = skipSized(buf, nameEnd);
    } else this.entryEnd = nameEnd;
  }

  #walkTo(index: number): void {
    const { buf, start } = this;
    const { offsets, knownCount } = table;
    const prefixBytes = this.#prefixBytes;
    const hasValues = this.#hasValues;
    let at = start + (offsets[knownCount] as number);
    let i = knownCount + 1;
    const length = buf[at + prefixBytes] as number;
    if (!hasValues && length < 0x80) {
      // A fast path for consecutive names of equal length, such as ids.
      // The loop advances by a constant, so the CPU can read ahead without waiting for each entry's length byte.
      for (const stride = prefixBytes + 1 + length; i <= index && buf[at + prefixBytes] === length; i++) {
        at += stride;
        offsets[i] = at - start;
      }
    }
    // Before a long scan, load the entries into the CPU cache. The result of `prefetch` is meaningless, and is overwritten below.
    // It is stored only so that the compiler does not optimize the call away.
    if (index - i > this.count >> 1) offsets[index] = prefetch(buf, at, this.end);
    // The entries of lists and sets have only a length and a name.
    if (!hasValues && prefixBytes === 0) {
      for (; i <= index; i++) {
        at = skipSized(buf, at) | 0;
        offsets[i] = (at - start) | 0;
      }
    }
    for (; i <= index; i++) {
      at = skipSized(buf, at + prefixBytes);
      if (hasValues) at = skipSized(buf, at);
      offsets[i] = at - start;
    }
    table.knownCount = index;
  }

  #findByWalk(name: Buffer, start: number, end: number): boolean {
    const { buf, count, start: base } = this;
    const { offsets } = table;
    const prefixBytes = this.#prefixBytes;
    const hasValues = this.#hasValues;
    const size = end - start;
    const lengthBytes = varintSize(size);
    const headBytes = prefixBytes + lengthBytes;
    // Test a single byte, at `probe`, before comparing a whole name. Names often share a prefix or a suffix, so the best byte to
    // test is the one at which the previous comparison failed.
    let probe = size - 1;
    let probed = size === 0 ? 0 : (name[end - 1] as number);
    let at = base;
    let index = 0;
    while (index < count) {
      let next = skipSized(buf, at + prefixBytes);
      if (next === at + headBytes + size && buf[at + headBytes + probe] === probed) {
        probe = findDifference(buf, at + headBytes, name, start, end);
        if (probe < 0) break;
        probed = name[start + probe] as number;
      }
      if (hasValues) next = skipSized(buf, next);
      at = next;
      offsets[++index] = at - base;
    }
    if (index > table.knownCount) table.knownCount = index;
    if (index < count) this.#read(index, at);
    return index < count;
  }

  #tagAll(): void {
    if (table.knownCount < this.count) this.#walkTo(this.count);
    table.beginTags();
    for (this.rewind(); this.next();) table.setTag(this.index, this.tagOf(this.buf, this.nameStart, this.nameEnd));
  }
}

/**
 * Loads `buf[start, end)` into the CPU cache by reading one byte of each cache line. The CPU overlaps these independent reads.
 * A scan of the entries would take its cache misses one by one, because each entry's offset depends on the previous entry.
 */
function prefetch(buf: Buffer, start: number, end: number): number {
  let bits = 0;
  for (let at = start; at < end; at += CACHE_LINE_BYTES) bits |= buf[at] as number;
  return bits;
}

/** Returns the offset after the varint length at `buf[at]`. In an inline collection, a length has one or two bytes. */
function skipLength(buf: Buffer, at: number): number {
  return at + 1 + ((buf[at] as number) >> 7);
}

/** Returns the offset after the length-prefixed string at `buf[at]`. */
function skipSized(buf: Buffer, at: number): number {
  const first = buf[at] as number;
  return first < 0x80 ? at + 1 + first : at + 2 + (first & 0x7f) + ((buf[at + 1] as number) << 7);
}

/** Returns the last position at which `name[start, end)` differs from the bytes at `buf[at]`, or -1. */
function findDifference(buf: Buffer, at: number, name: Buffer, start: number, end: number): number {
  let i = end - start - 1;
  while (i >= 0 && buf[at + i] === name[start + i]) i--;
  return i;
}
