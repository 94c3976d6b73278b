/**
 * The byte layout of a B+tree's pages, which have about 4 KiB and are searched and edited in place.
 * A page stores its data in a heap, which grows from the front. An array of fixed-size slots, one per element or child, grows
 * from the back. These slots have nothing to do with the slots of a table.
 * leaf-page.ts and inner-page.ts work on single pages, and page-tree.ts combines pages into a tree.
 *
 *   page    = header heap slack slots
 *   header  = kind u8 (low nibble: 1 keyed, 2 list, 3 bytes; 0x10 inner page), 0 u8, count u16,
 *             heap end u32, garbage u32 (bytes of the heap that no slot refers to)
 *   slots   = from the page's end downwards, slot i at `end - width * (i + 1)`, in the order of the elements
 *   leaf, keyed   slot: offset u16, prefix u32    heap: key length varint, value length varint, key, value
 *   leaf, list    slot: offset u16                heap: length varint, bytes
 *   leaf, bytes   no slots; count 0               heap: the bytes of the chunk
 *   inner, keyed  slot: child page u32, through u48, size u48, offset u32, prefix u32    heap: length varint, separator
 *   inner, others slot: child page u32, count u48, size u48                no heap
 *
 * In a byte tree, child page 0 is a hole: `count` zero bytes that are not stored. A tree never begins with a hole.
 *
 * Invariants
 * - A prefix is the first four bytes of a key or separator, padded with zeros. A search compares the prefixes in the slots, and
 *   reads the full key only if they are equal. In a large collection, each read from the heap is a CPU cache miss.
 * - Keys of a keyed leaf ascend by their bytes.
 * - All keys left of a separator are smaller than it. All keys in its child and further right are equal or greater.
 *   The first child of an inner page has the empty separator.
 * - `count` is the number of elements below the child, or of bytes for kind 3.
 * - `through` is the running total of elements, up to and including this child. Keyed trees store it because ranks and
 *   random elements would otherwise need a sum over the whole page. Lists do not, because they mostly change at their ends,
 *   where running totals could change in every slot.
 * - `size` is the *content* of the leaves below the child: their slots, and their heaps without garbage.
 * - A leaf of more than LEAF_MAX_BYTES has one element (offset 12). An inner page has at least one child.
 * - The page's length is its capacity, which grows with its content in steps. Slack is unused space.
 * All integers are big-endian.
 *
 * Example: a keyed leaf of 32 bytes, in which `a` has the value `1` and `b` has an empty value
 *   01 00 0002 00000013 00000000   01 01 61 31   01 00 62   00   0010 62000000 000c 61000000
 */

import { assert } from "../../base/assert.ts";
import { readU16, readU32, writeU16, writeU32 } from "../../base/bytes/bytes.ts";
import type { View } from "../transaction.ts";

export const KEYED = 1;
export const LIST = 2;
export const BYTES = 3;
export type TreeKind = typeof KEYED | typeof LIST | typeof BYTES;

export const INNER_FLAG = 0x10;
export const HEADER_BYTES = 12;
export const KEYED_LEAF_SLOT_BYTES = 6;
export const LIST_LEAF_SLOT_BYTES = 2;
export const KEYED_INNER_SLOT_BYTES = 24;
export const INNER_SLOT_BYTES = 16;

/** A leaf is split when it would exceed this size. Only a leaf with a single, large element can be larger. */
export const LEAF_MAX_BYTES = 4096;
/**
 * An inner page is split if it exceeds this size and has more than INNER_MIN_CHILDREN children.
 * Inner pages are kept smaller than leaves, because large inner pages would slow down two operations.
 * Every update edits one inner page per level, and finding a rank adds up the counts of a page's children.
 */
export const INNER_MAX_BYTES = 2048;
export const INNER_MIN_CHILDREN = 8;
/** The child page number that marks a hole in a byte tree. */
export const HOLE = 0;
/** The most data bytes in a leaf of a byte tree. */
export const CHUNK_MAX_BYTES = LEAF_MAX_BYTES - HEADER_BYTES;
/** A page's capacity is rounded up to a multiple of this size, so that the page need not grow at every insert. */
const CAPACITY_STEP_BYTES = 512;

// ---- header

export function isInner(page: View): boolean {
  return ((page.buf[page.start] as number) & INNER_FLAG) !== 0;
}

export function kindOf(page: View): TreeKind {
  return ((page.buf[page.start] as number) & 0x0f) as TreeKind;
}

/** Number of slots: elements of a leaf, children of an inner page. */
export function slotCount(page: View): number {
  return readU16(page.buf, page.start + 2);
}

export function setSlotCount(page: View, count: number): void {
  writeU16(page.buf, page.start + 2, count);
}

/** End of the heap, from the page's start. */
export function heapEnd(page: View): number {
  return readU32(page.buf, page.start + 4);
}

export function setHeapEnd(page: View, end: number): void {
  writeU32(page.buf, page.start + 4, end);
}

export function garbageBytes(page: View): number {
  return readU32(page.buf, page.start + 8);
}

export function addGarbage(page: View, sizeBytes: number): void {
  writeU32(page.buf, page.start + 8, garbageBytes(page) + sizeBytes);
}

/** Returns the size of a slot in a keyed leaf or a list's leaf. */
export function leafSlotBytes(kind: TreeKind): number {
  return kind === KEYED ? KEYED_LEAF_SLOT_BYTES : LIST_LEAF_SLOT_BYTES;
}

function slotBytes(page: View): number {
  const first = page.buf[page.start] as number;
  if ((first & INNER_FLAG) !== 0) return first === (KEYED | INNER_FLAG) ? KEYED_INNER_SLOT_BYTES : INNER_SLOT_BYTES;
  return first === BYTES ? 0 : leafSlotBytes(first as TreeKind);
}

/** Returns the size of a page's content: its slots, and its heap without garbage. The header and free space do not count. */
export function contentBytes(page: View): number {
  return heapEnd(page) - HEADER_BYTES - garbageBytes(page) + slotBytes(page) * slotCount(page);
}

/**
 * Returns the capacity to allocate for a page that needs `lengthBytes`.
 * It rounds up to a multiple of CAPACITY_STEP_BYTES, but does not round beyond `maxBytes`.
 */
export function capacityFor(lengthBytes: number, maxBytes: number): number {
  const stepped = Math.ceil(lengthBytes / CAPACITY_STEP_BYTES) * CAPACITY_STEP_BYTES;
  return Math.max(lengthBytes, Math.min(stepped, maxBytes));
}

/** Points `page` at a new, empty leaf of `capacity` bytes. */
export function makeLeafPage(page: View, kind: TreeKind, capacity: number): void {
  makePage(page, kind, capacity);
}

/** Points `page` at a new, empty inner page of `capacity` bytes. */
export function makeInnerPage(page: View, kind: TreeKind, capacity: number): void {
  makePage(page, kind | INNER_FLAG, capacity);
}

function makePage(page: View, firstByte: number, capacity: number): void {
  // Use `allocUnsafe` and `fill` instead of `alloc`, which bypasses Node's buffer pool.
  // A separate allocation for each page would cost more than zeroing the page.
  const buf = Buffer.allocUnsafe(capacity).fill(0);
  buf[0] = firstByte;
  page.buf = buf;
  page.start = 0;
  page.end = capacity;
  setHeapEnd(page, HEADER_BYTES);
}

// ---- slots and room

export function openSlot(page: View, index: number, width: number): void {
  const count = slotCount(page);
  assert(index <= count, "a slot is opened within the page's slots or behind them");
  const low = page.end - width * count;
  assert(low - width >= page.start + heapEnd(page), "a page that gets a slot has room for it");
  if (index < count) page.buf.copyWithin(low - width, low, page.end - width * index);
  setSlotCount(page, count + 1);
}

export function closeSlots(page: View, index: number, removed: number): void {
  const count = slotCount(page);
  const width = slotBytes(page);
  assert(index + removed <= count, "slots that are removed exist");
  const low = page.end - width * count;
  page.buf.copyWithin(low + width * removed, low, page.end - width * (index + removed));
  setSlotCount(page, count - removed);
}

/** Where the slots begin, from the page's start. */
export function slotsStart(page: View): number {
  return page.end - page.start - slotBytes(page) * slotCount(page);
}

/** Returns the page's free space, which lies between its heap and its slots. */
export function freeBytes(page: View): number {
  return slotsStart(page) - heapEnd(page);
}

/** After an editable page has grown from `oldLength`, moves its slots to the new end and zeroes the free space. */
export function moveSlotsToEnd(page: View, oldLength: number): void {
  const slots = slotBytes(page) * slotCount(page);
  const from = page.start + oldLength - slots;
  page.buf.copyWithin(page.end - slots, from, from + slots);
  page.buf.fill(0, page.start + heapEnd(page), page.end - slots);
}
