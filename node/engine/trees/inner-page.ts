/**
 * Reads and edits inner pages (layout in page.ts).
 * An inner page lists its children with their totals and, in keyed trees, their separators.
 * Before a change, the caller must make the page editable and ensure that it has room (`freeBytes`).
 */

import { assert } from "../../base/assert.ts";
import { compareRanges, copyRange, readU32, readU48, writeU32, writeU48 } from "../../base/bytes/bytes.ts";
import { readVarint, varintSize, writeVarint } from "../../base/bytes/varint.ts";
import { View } from "../transaction.ts";
import { FIRST_STEP, type KeySearch, LAST_STEP, prefixOf } from "./key-search.ts";
import {
  addGarbage,
  closeSlots,
  heapEnd,
  INNER_FLAG,
  INNER_SLOT_BYTES,
  KEYED,
  KEYED_INNER_SLOT_BYTES,
  kindOf,
  openSlot,
  setHeapEnd,
  slotCount,
  type TreeKind,
} from "./page.ts";

/** The offset of the separator's prefix within a slot of a keyed inner page. */
const PREFIX_OFFSET = 20;
/**
 * If `childAtPosition` guesses the wrong child, it next tries the child at this distance.
 * Children are at least about half full, so the guess is usually off by only one or two.
 */
const FIRST_POSITION_STEP = 2;

function innerSlotAt(page: View, index: number): number {
  const width = isKeyed(page) ? KEYED_INNER_SLOT_BYTES : INNER_SLOT_BYTES;
  return page.end - width * (index + 1);
}

export function childPage(page: View, index: number): number {
  return readU32(page.buf, innerSlotAt(page, index));
}

function isKeyed(page: View): boolean {
  return page.buf[page.start] === (KEYED | INNER_FLAG);
}

/**
 * Returns the count in slot `index`. In a keyed page, it is the running total up to and including that child.
 * In other pages, it is the child's own count.
 */
function storedCount(page: View, index: number): number {
  return readU48(page.buf, innerSlotAt(page, index) + 4);
}

/** Returns the number of elements below child `index`, or of bytes in a byte tree. */
export function childCount(page: View, index: number): number {
  const count = storedCount(page, index);
  return index > 0 && isKeyed(page) ? count - storedCount(page, index - 1) : count;
}

/** Returns the total count of the children before `index`. */
export function countBefore(page: View, index: number): number {
  if (isKeyed(page)) return index === 0 ? 0 : storedCount(page, index - 1);
  const { buf, end } = page;
  let total = 0;
  for (let i = 1; i <= index; i++) total += readU48(buf, end - INNER_SLOT_BYTES * i + 4);
  return total;
}

/** Returns the index of the child that holds the element at `position`. `total` is the number of elements below the page. */
export function childAtPosition(page: View, position: number, total: number): number {
  if (!isKeyed(page)) return childHolding(page, position);
  // Start the search at the child that would hold the position if all children had the same count.
  let low = 0;
  let high = slotCount(page) - 1;
  let guess = Math.floor((position / total) * (high + 1));
  let step = FIRST_POSITION_STEP;
  while (low < high) {
    const middle = guess < low || guess >= high ? (low + high) >>> 1 : guess;
    const isBefore = storedCount(page, middle) <= position;
    if (isBefore) low = middle + 1;
    else high = middle;
    if (guess >= 0) {
      guess = step > LAST_STEP ? -1 : isBefore ? middle + step : middle - step;
      step *= 2;
    }
  }
  return low;
}

/** Returns the index of the child that holds `position`, in a page that is not keyed. It adds up the children's counts. */
export function childHolding(page: View, position: number): number {
  const { buf, end } = page;
  let rest = position;
  let index = 0;
  for (let at = end - INNER_SLOT_BYTES; ; at -= INNER_SLOT_BYTES) {
    rest -= readU48(buf, at + 4);
    if (rest < 0) return index;
    index++;
  }
}

/** Locates a byte during a descent in a byte tree: its offset within the current subtree, and that subtree's length. */
export interface BytePlace {
  offset: number;
  sizeBytes: number;
}

/**
 * Descends one level in a byte tree. Returns the child of `page` that holds the byte at `place`,
 * and makes `place` relative to it.
 * The children are searched from whichever end of the page is closer to the byte.
 * Only the low 32 bits of each child's count are read, because a string is shorter than 2 GiB.
 */
export function enterByteChild(page: View, place: BytePlace): number {
  const { buf, end } = page;
  const isBackwards = 2 * place.offset > place.sizeBytes;
  const step = isBackwards ? INNER_SLOT_BYTES : -INNER_SLOT_BYTES;
  let at = end - INNER_SLOT_BYTES * (isBackwards ? slotCount(page) : 1);
  let rest = (isBackwards ? place.sizeBytes - 1 - place.offset : place.offset) | 0;
  let count = readU32(buf, at + 6) | 0;
  while (rest >= count) {
    rest -= count;
    at += step;
    count = readU32(buf, at + 6) | 0;
  }
  place.offset = isBackwards ? count - 1 - rest : rest;
  place.sizeBytes = count;
  return readU32(buf, at);
}

/** Adds `delta` to the running element totals of child `index` and all later children, in a keyed inner page. */
function addToCounts(page: View, index: number, delta: number): void {
  const { buf, end } = page;
  const last = end - KEYED_INNER_SLOT_BYTES * slotCount(page);
  for (let at = end - KEYED_INNER_SLOT_BYTES * (index + 1); at >= last; at -= KEYED_INNER_SLOT_BYTES) {
    // Most changes are small, and affect only the last byte of a total.
    const low = (buf[at + 9] as number) + delta;
    if (low >= 0 && low <= 0xff) buf[at + 9] = low;
    else writeU48(buf, at + 4, readU48(buf, at + 4) + delta);
  }
}

/** Content bytes of the leaves below child `index`. */
export function childSize(page: View, index: number): number {
  return readU48(page.buf, innerSlotAt(page, index) + 10);
}

export function setChild(page: View, index: number, child: number): void {
  writeU32(page.buf, innerSlotAt(page, index), child);
}

/**
 * Returns the page offset of the first byte that `setChildCount` and `setChildSize` may change.
 * Keyed pages store running totals, so the slots of all later children change too.
 */
export function totalsStart(page: View, index: number): number {
  return innerSlotAt(page, isKeyed(page) ? slotCount(page) - 1 : index) - page.start;
}

/** Returns the page offset after the last byte that `setChildCount` and `setChildSize` may change for child `index`. */
export function totalsEnd(page: View, index: number): number {
  return innerSlotAt(page, index - 1) - page.start;
}

/** Sets how many elements lie below child `index`. */
export function setChildCount(page: View, index: number, count: number): void {
  assert(count > 0, "a child of an inner page holds elements");
  if (isKeyed(page)) {
    const delta = count - childCount(page, index);
    if (delta !== 0) addToCounts(page, index, delta);
  } else writeU48(page.buf, innerSlotAt(page, index) + 4, count);
}

/** Sets the content bytes of the leaves below child `index`. */
export function setChildSize(page: View, index: number, sizeBytes: number): void {
  assert(sizeBytes > 0, "a child of an inner page holds bytes");
  writeU48(page.buf, innerSlotAt(page, index) + 10, sizeBytes);
}

/** Points `out` at the separator of child `index` of a keyed inner page. */
export function viewSeparator(page: View, index: number, out: View): void {
  const at = page.start + readU32(page.buf, innerSlotAt(page, index) + 16);
  const length = readVarint(page.buf, at);
  out.buf = page.buf;
  out.start = at + varintSize(length);
  out.end = out.start + length;
}

/** Returns the four-byte prefix of the separator of child `index`. */
export function separatorPrefix(page: View, index: number): number {
  return readU32(page.buf, page.end - KEYED_INNER_SLOT_BYTES * (index + 1) + PREFIX_OFFSET);
}

/**
 * Returns the index of the child that covers the search key, in a keyed inner page.
 * It also narrows the bounds in `search` to that child.
 */
export function findChild(page: View, search: KeySearch): number {
  assert(isKeyed(page), "a key is searched in a keyed inner page");
  const { buf, end } = page;
  const { prefix } = search;
  const count = slotCount(page);
  let low = 1;
  let high = count;
  let guess = search.guessAmong(count);
  let step = FIRST_STEP;
  while (low < high) {
    const middle = guess < low || guess >= high ? (low + high) >>> 1 : guess;
    const other = readU32(buf, end - KEYED_INNER_SLOT_BYTES * (middle + 1) + PREFIX_OFFSET);
    const isAtOrBelow = other === prefix ? compareSeparatorAt(page, middle, search) <= 0 : other < prefix;
    if (isAtOrBelow) low = middle + 1;
    else high = middle;
    if (guess >= 0) {
      guess = step > LAST_STEP ? -1 : isAtOrBelow ? middle + step : middle - step;
      step *= 4;
    }
  }
  if (low > 1) search.low = readU32(buf, end - KEYED_INNER_SLOT_BYTES * low + PREFIX_OFFSET);
  if (low < count) search.high = readU32(buf, end - KEYED_INNER_SLOT_BYTES * (low + 1) + PREFIX_OFFSET);
  return low - 1;
}

/** Compares the separator of child `index` with the search key. The result is negative if the separator sorts first. */
function compareSeparatorAt(page: View, index: number, search: KeySearch): number {
  const at = page.start + readU32(page.buf, innerSlotAt(page, index) + 16);
  const length = readVarint(page.buf, at);
  const from = at + varintSize(length);
  return compareRanges(page.buf, from, from + length, search.buf, search.start, search.end);
}

/** Returns the bytes that one child takes in an inner page: its slot and, in a keyed tree, its separator. */
export function entryContentBytes(kind: TreeKind, separatorLength: number): number {
  return kind === KEYED ? KEYED_INNER_SLOT_BYTES + varintSize(separatorLength) + separatorLength : INNER_SLOT_BYTES;
}

/**
 * Inserts an entry with zero totals at `index` of an inner page. The page must be editable and have room.
 * Only keyed pages use `separator`.
 */
export function insertEntry(page: View, index: number, separator: View): void {
  const kind = kindOf(page);
  const at = heapEnd(page);
  if (kind === KEYED) {
    const bytesAt = writeVarint(page.buf, page.start + at, separator.end - separator.start);
    setHeapEnd(page, copyRange(separator.buf, separator.start, separator.end, page.buf, bytesAt) - page.start);
  }
  openSlot(page, index, kind === KEYED ? KEYED_INNER_SLOT_BYTES : INNER_SLOT_BYTES);
  const slot = innerSlotAt(page, index);
  writeU48(page.buf, slot + 4, kind === KEYED ? countBefore(page, index) : 0);
  writeU48(page.buf, slot + 10, 0);
  if (kind !== KEYED) return;
  writeU32(page.buf, slot + 16, at);
  writeU32(page.buf, slot + PREFIX_OFFSET, prefixOf(separator.buf, separator.start, separator.end));
}

/**
 * Removes `count` children from an editable inner page, starting at `index`.
 * If the first child of a keyed page is removed, the new first child gets the empty separator.
 */
export function removeEntries(page: View, index: number, count: number): void {
  if (!isKeyed(page)) {
    closeSlots(page, index, count);
    return;
  }
  addToCounts(page, index + count, countBefore(page, index) - storedCount(page, index + count - 1));
  for (let i = index; i < index + count; i++) addGarbage(page, separatorBytes(page, i));
  closeSlots(page, index, count);
  if (index === 0 && slotCount(page) > 0) {
    // The first child must have the empty separator. Append one to the heap instead of overwriting the old separator, which a
    // rollback would not restore. The removed slots have freed enough room.
    const slot = innerSlotAt(page, 0);
    const at = heapEnd(page);
    addGarbage(page, separatorBytes(page, 0));
    page.buf[page.start + at] = 0;
    setHeapEnd(page, at + 1);
    writeU32(page.buf, slot + 16, at);
    writeU32(page.buf, slot + PREFIX_OFFSET, 0);
  }
}

function separatorBytes(page: View, index: number): number {
  const length = readVarint(page.buf, page.start + readU32(page.buf, innerSlotAt(page, index) + 16));
  return varintSize(length) + length;
}

/**
 * Appends the children [from, to) of `source` to `page`, which must be editable and have room.
 * The first appended child gets `firstSeparator`.
 */
export function appendEntries(
  page: View,
  source: View,
  range: { from: number; to: number; firstSeparator: View },
): void {
  const separator = new View();
  const hasSeparators = isKeyed(page);
  for (let i = range.from; i < range.to; i++) {
    if (hasSeparators && i > range.from) viewSeparator(source, i, separator);
    const index = slotCount(page);
    insertEntry(page, index, i === range.from ? range.firstSeparator : separator);
    setChild(page, index, childPage(source, i));
    setChildCount(page, index, childCount(source, i));
    setChildSize(page, index, childSize(source, i));
  }
}

/** Returns the bytes that the children [from, to) take in this inner page: their slots and separators. */
export function entriesContentBytes(page: View, from: number, to: number): number {
  if (!isKeyed(page)) return INNER_SLOT_BYTES * (to - from);
  let total = KEYED_INNER_SLOT_BYTES * (to - from);
  for (let i = from; i < to; i++) total += separatorBytes(page, i);
  return total;
}
