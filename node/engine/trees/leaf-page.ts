/**
 * Searches, reads and edits the leaves of keyed trees and lists in place (layout in page.ts).
 * A page is "editable" if it came from the transaction's `editPage`, or is a new buffer that will be written whole.
 */

import { compareRanges, copyRange, readU16, readU32, writeU16, writeU32 } from "../../base/bytes/bytes.ts";
import { readVarint, varintSize, writeVarint } from "../../base/bytes/varint.ts";
import type { View } from "../transaction.ts";
import { FIRST_STEP, type KeySearch, LAST_STEP, prefixOf } from "./key-search.ts";
import {
  addGarbage,
  closeSlots,
  heapEnd,
  KEYED,
  KEYED_LEAF_SLOT_BYTES,
  kindOf,
  LIST,
  LIST_LEAF_SLOT_BYTES,
  leafSlotBytes,
  openSlot,
  setHeapEnd,
  setSlotCount,
  slotCount,
  type TreeKind,
} from "./page.ts";

const EMPTY = Buffer.alloc(0);

/** An element to insert. Its key and value are ranges in the caller's buffers. In a list, the key is empty. */
export class NewElement {
  keyBuf: Buffer = EMPTY;
  keyStart = 0;
  keyEnd = 0;
  valueBuf: Buffer = EMPTY;
  valueStart = 0;
  valueEnd = 0;

  setKey(buf: Buffer, start: number, end: number): void {
    this.keyBuf = buf;
    this.keyStart = start;
    this.keyEnd = end;
  }

  setValue(buf: Buffer, start: number, end: number): void {
    this.valueBuf = buf;
    this.valueStart = start;
    this.valueEnd = end;
  }

  /** Returns the bytes that the element takes in a leaf's heap. */
  heapBytes(kind: TreeKind): number {
    const value = this.valueEnd - this.valueStart;
    if (kind === LIST) return varintSize(value) + value;
    const key = this.keyEnd - this.keyStart;
    return varintSize(key) + varintSize(value) + key + value;
  }

  /** Encodes the element at `buf[at]` in the heap's format. Returns the offset after it. */
  write(kind: TreeKind, buf: Buffer, at: number): number {
    let next = at;
    if (kind === KEYED) next = writeVarint(buf, next, this.keyEnd - this.keyStart);
    next = writeVarint(buf, next, this.valueEnd - this.valueStart);
    if (kind === KEYED) next = copyRange(this.keyBuf, this.keyStart, this.keyEnd, buf, next);
    return copyRange(this.valueBuf, this.valueStart, this.valueEnd, buf, next);
  }
}

/** Where element `index` lies in `page.buf`. */
export function elementAt(page: View, index: number): number {
  return page.start + readU16(page.buf, page.end - slotBytesOf(page) * (index + 1));
}

/** The prefix of the key of element `index` of a keyed leaf. */
export function prefixAt(page: View, index: number): number {
  return readU32(page.buf, page.end - KEYED_LEAF_SLOT_BYTES * (index + 1) + 2);
}

function slotBytesOf(page: View): number {
  return leafSlotBytes(page.buf[page.start] as TreeKind);
}

/** Bytes that the element at `at` takes in the heap. */
export function elementBytes(page: View, at: number): number {
  const first = readVarint(page.buf, at);
  const firstSize = varintSize(first);
  if (kindOf(page) === LIST) return firstSize + first;
  const second = readVarint(page.buf, at + firstSize);
  return firstSize + varintSize(second) + first + second;
}

/** Points `out` at the key of the keyed element at `at`. */
export function viewKey(page: View, at: number, out: View): void {
  const keyLength = readVarint(page.buf, at);
  const valueAt = at + varintSize(keyLength);
  out.buf = page.buf;
  out.start = valueAt + varintSize(readVarint(page.buf, valueAt));
  out.end = out.start + keyLength;
}

/** Points `out` at the value of the element at `at`. */
export function viewValue(page: View, at: number, out: View): void {
  const first = readVarint(page.buf, at);
  const next = at + varintSize(first);
  out.buf = page.buf;
  if (kindOf(page) === LIST) {
    out.start = next;
    out.end = next + first;
    return;
  }
  const valueLength = readVarint(page.buf, next);
  out.start = next + varintSize(valueLength) + first;
  out.end = out.start + valueLength;
}

/**
 * Returns the index of the first element in a keyed leaf whose key is at least the search key.
 * Returns the element count if there is none.
 */
export function findElement(page: View, search: KeySearch): number {
  const { buf, end } = page;
  const { prefix } = search;
  let low = 0;
  let high = slotCount(page);
  let guess = search.guessAmong(high);
  let step = FIRST_STEP;
  while (low < high) {
    const middle = guess < low || guess >= high ? (low + high) >>> 1 : guess;
    const slot = end - KEYED_LEAF_SLOT_BYTES * (middle + 1);
    const other = readU32(buf, slot + 2);
    const isBelow =
      other === prefix
        ? compareKeyAt(page, page.start + readU16(buf, slot), search.buf, search.start, search.end) < 0
        : other < prefix;
    if (isBelow) low = middle + 1;
    else high = middle;
    if (guess >= 0) {
      guess = step > LAST_STEP ? -1 : isBelow ? middle + step : middle - step;
      step *= 4;
    }
  }
  return low;
}

/** Like `findElement`, but faster if the key sorts after all others. The leaf must not be empty. */
export function findElementFromEnd(page: View, search: KeySearch): number {
  const count = slotCount(page);
  return prefixAt(page, count - 1) < search.prefix ? count : findElement(page, search);
}

/** Whether element `index` has the search key. `index` may be one past the last element. */
export function isKeyAt(page: View, index: number, search: KeySearch): boolean {
  if (index === slotCount(page)) return false;
  return compareKeyAt(page, elementAt(page, index), search.buf, search.start, search.end) === 0;
}

/**
 * Predicts where the search will first read a keyed leaf with `count` elements, so that this memory can be prefetched.
 * Returns that position in bytes before the leaf's end.
 */
export function placeBeforeEnd(search: KeySearch, count: number): number {
  return KEYED_LEAF_SLOT_BYTES * (search.guessAmong(count) + 1);
}

/** Compares the key of the element at offset `at` with `buf[start, end)`. The result is negative if the element sorts first. */
function compareKeyAt(page: View, at: number, buf: Buffer, start: number, end: number): number {
  const keyLength = readVarint(page.buf, at);
  const valueAt = at + varintSize(keyLength);
  const keyAt = valueAt + varintSize(readVarint(page.buf, valueAt));
  return compareRanges(page.buf, keyAt, keyAt + keyLength, buf, start, end);
}

/** The bytes `buf[start, end)` that the elements of a list are compared with. */
export interface WantedValue {
  readonly buf: Buffer;
  readonly start: number;
  readonly end: number;
  /** Whether the search goes from the last element to the first. */
  readonly isFromEnd: boolean;
}

/**
 * Searches a list's leaf for the wanted bytes, starting at index `from`. Returns the index of the first match.
 * Without a match, it returns -1 for a backward search, and the element count for a forward search.
 */
export function findValue(page: View, wanted: WantedValue, from: number): number {
  const step = wanted.isFromEnd ? -1 : 1;
  const { buf, start, end } = page;
  const count = slotCount(page);
  const length = wanted.end - wanted.start;
  const lengthBytes = varintSize(length);
  const firstByte = length < 0x80 ? length : (length & 0x7f) | 0x80;
  // Compare the last byte first, because a list's elements often share a prefix.
  // An empty element's last byte is its length byte, 0.
  const lastOffset = lengthBytes + length - 1;
  const lastByte = length === 0 ? 0 : wanted.buf[wanted.end - 1];
  let index = from;
  for (; index >= 0 && index < count; index += step) {
    const at = start + readU16(buf, end - LIST_LEAF_SLOT_BYTES * (index + 1));
    if (buf[at] !== firstByte || (lengthBytes > 1 && readVarint(buf, at) !== length)) continue;
    if (buf[at + lastOffset] !== lastByte) continue;
    const valueAt = at + lengthBytes;
    if (compareRanges(buf, valueAt, valueAt + length, wanted.buf, wanted.start, wanted.end) === 0) break;
  }
  return index;
}

/** Puts an element at `index` of an editable leaf that has room for it. */
export function insertElement(page: View, index: number, element: NewElement): void {
  const at = heapEnd(page);
  const kind = kindOf(page);
  const slotBytes = leafSlotBytes(kind);
  setHeapEnd(page, element.write(kind, page.buf, page.start + at) - page.start);
  openSlot(page, index, slotBytes);
  const slot = page.end - slotBytes * (index + 1);
  writeU16(page.buf, slot, at);
  if (kind === KEYED) writeU32(page.buf, slot + 2, prefixOf(element.keyBuf, element.keyStart, element.keyEnd));
}

/** Removes `count` elements from an editable leaf, starting at `index`. Their bytes stay in the heap as garbage. */
export function removeElements(page: View, index: number, count: number): void {
  let freed = 0;
  for (let i = index; i < index + count; i++) freed += elementBytes(page, elementAt(page, i));
  closeSlots(page, index, count);
  addGarbage(page, freed);
}

/** Overwrites element `index` with `element`. Returns false and does nothing if the new element is larger. */
export function overwriteElement(page: View, index: number, element: NewElement): boolean {
  const at = elementAt(page, index);
  const oldBytes = elementBytes(page, at);
  const newBytes = element.heapBytes(kindOf(page));
  if (newBytes > oldBytes) return false;
  element.write(kindOf(page), page.buf, at);
  if (newBytes < oldBytes) addGarbage(page, oldBytes - newBytes);
  return true;
}

/** Appends the elements [from, to) of the leaf `source` to `page`, which must be editable and have room. */
export function appendElements(page: View, source: View, from: number, to: number): void {
  const slotBytes = slotBytesOf(page);
  let at = heapEnd(page);
  let slot = page.end - slotBytes * slotCount(page);
  // Elements that are adjacent in `source` are copied in one call.
  // They accumulate in the range [pendingStart, pendingEnd) of `source`,
  // which is later copied so that it ends at offset `at` of `page`.
  let pendingStart = 0;
  let pendingEnd = 0;
  for (let i = from; i < to; i++) {
    const elementStart = elementAt(source, i);
    const size = elementBytes(source, elementStart);
    if (elementStart !== pendingEnd) {
      copyRange(source.buf, pendingStart, pendingEnd, page.buf, page.start + at - (pendingEnd - pendingStart));
      pendingStart = elementStart;
    }
    pendingEnd = elementStart + size;
    slot -= slotBytes;
    writeU16(page.buf, slot, at);
    if (slotBytes === KEYED_LEAF_SLOT_BYTES) {
      writeU32(page.buf, slot + 2, readU32(source.buf, source.end - slotBytes * (i + 1) + 2));
    }
    at += size;
  }
  copyRange(source.buf, pendingStart, pendingEnd, page.buf, page.start + at - (pendingEnd - pendingStart));
  setSlotCount(page, slotCount(page) + to - from);
  setHeapEnd(page, at);
}

/** Returns the bytes that the elements [from, to) take in the leaf, including their slots. */
export function elementsContentBytes(page: View, from: number, to: number): number {
  let total = slotBytesOf(page) * (to - from);
  for (let i = from; i < to; i++) total += elementBytes(page, elementAt(page, i));
  return total;
}

/** Returns the bytes that an element takes in a leaf: `heapBytes` for its data, plus its slot. */
export function elementContentBytes(kind: TreeKind, heapBytes: number): number {
  return heapBytes + leafSlotBytes(kind);
}
