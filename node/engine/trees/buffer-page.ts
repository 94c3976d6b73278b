/**
 * The layout of a write buffer's pages (docs/formats/write-buffers.md).
 * A write buffer sits above an inner page whose children are leaves, and collects the latest writes to those leaves.
 * Its elements are appended to a heap, encoded as in a keyed leaf. A full heap moves to a page of its own, called a spill.
 * Each element has a slot that locates it. The slots are stored from the page's end downwards.
 *
 *   buffer  = 0x31, spill count u8, count u16, heap end u32, written bytes u32, first page u32, limit u32, has filter u8,
 *             heap, free space, slots
 *   slot    = hash u32, spill u8 (0 for the buffer's own heap; plus 0x80 if no leaf has the key), offset u16
 *   spill   = 0x20, zeros, and an earlier heap of the buffer at the same offsets
 *   filter  = 0x40, seven zeros, and the blocks (two u32) of a Bloom filter of the leaves' hashes
 *
 * Invariants
 * 1. The slots ascend strictly by hash.
 * 2. Every element starts at an offset that fits into a slot's 16 bits.
 * 3. A buffer has at most MAX_SPILLS spills, so its pages stay within the page numbers that it has reserved.
 */

import { assert } from "../../base/assert.ts";
import { readU16, readU32, writeU16, writeU32 } from "../../base/bytes/bytes.ts";
import { type PageNumber, View } from "../transaction.ts";
import { capacityFor, heapEnd, INNER_FLAG, KEYED, openSlot, setHeapEnd, setSlotCount, slotCount } from "./page.ts";

/** The first byte of a spill page, a buffer page and a filter page. */
const SPILL = 0x20;
export const BUFFER: number = SPILL | INNER_FLAG | KEYED;
const FILTER = 0x40;

/**
 * How many consecutive page numbers a write buffer reserves: one for its inner page, one for its filter,
 * and the rest for spill pages.
 * After a merge, the next buffer reuses them.
 */
export const BUFFER_NUMBERS = 64;
export const MAX_SPILLS: number = BUFFER_NUMBERS - 2;
export const BUFFER_SLOT_BYTES = 7;
export const BUFFER_HEAP_START = 21;
const IS_ADDED = 0x80;
/** The Bloom filter has one 64-bit block for every this many keys. Each key sets eight bits, for about 0.4 % false positives. */
const KEYS_PER_BLOCK = 4;
const BLOCK_BYTES = 8;
const WORD_FACTORS = [0x85ebca6b, 0xc2b2ae35] as const;

export function isBuffer(page: View): boolean {
  return page.buf[page.start] === BUFFER;
}

export interface BufferSettings {
  readonly firstPage: PageNumber;
  /** The buffer's capacity. If a write would raise `writtenBytes` above it, the buffer is first merged into the leaves. */
  readonly limitBytes: number;
  readonly hasFilter: boolean;
}

export function makeBuffer({ firstPage, limitBytes, hasFilter }: BufferSettings): Buffer {
  const buf = Buffer.allocUnsafe(BUFFER_HEAP_START).fill(0);
  buf[0] = BUFFER;
  writeU32(buf, 4, BUFFER_HEAP_START);
  writeU32(buf, 12, firstPage);
  writeU32(buf, 16, limitBytes);
  buf[20] = Number(hasFilter);
  return buf;
}

export function spillCount(buffer: View): number {
  return buffer.buf[buffer.start + 1] as number;
}

/**
 * Returns the total size of all elements that were ever appended to this write buffer,
 * even if they were replaced or deleted since.
 * Each element counts with the size that it would have in a leaf.
 */
export function writtenBytes(buffer: View): number {
  return readU32(buffer.buf, buffer.start + 8);
}

export function addWrittenBytes(buffer: View, sizeBytes: number): void {
  writeU32(buffer.buf, buffer.start + 8, writtenBytes(buffer) + sizeBytes);
}

export function limitBytes(buffer: View): number {
  return readU32(buffer.buf, buffer.start + 16);
}

export function innerPageOf(buffer: View): PageNumber {
  return readU32(buffer.buf, buffer.start + 12);
}

/** Returns the number of the buffer's filter page, or 0 if it has no filter. */
export function filterPageOf(buffer: View): PageNumber {
  return buffer.buf[buffer.start + 20] === 0 ? 0 : innerPageOf(buffer) + 1;
}

/** Returns the page number of a spill. Spills are numbered from 1. */
export function spillPageOf(buffer: View, spill: number): PageNumber {
  return innerPageOf(buffer) + 1 + spill;
}

export function spillPagesOf(buffer: View): PageNumber[] {
  return Array.from({ length: spillCount(buffer) }, (_, i) => spillPageOf(buffer, i + 1));
}

/** Returns the pages that a buffer refers to: its inner page, its filter and its spills. */
export function pagesOfBuffer(buffer: View): PageNumber[] {
  return [innerPageOf(buffer), filterPageOf(buffer), ...spillPagesOf(buffer)].filter((number) => number !== 0);
}

// ---- slots

function slotAt(buffer: View, index: number): number {
  return buffer.end - BUFFER_SLOT_BYTES * (index + 1);
}

export function hashAt(buffer: View, index: number): number {
  return readU32(buffer.buf, slotAt(buffer, index));
}

/** Whether the buffered element has a new key, which is in no leaf. If false, the element overrides an element in a leaf. */
export function isAddedAt(buffer: View, index: number): boolean {
  return ((buffer.buf[slotAt(buffer, index) + 4] as number) & IS_ADDED) !== 0;
}

/** Returns which spill page holds element `index`, counted from 1. Returns 0 if the element is in the buffer's own page. */
export function spillAt(buffer: View, index: number): number {
  return (buffer.buf[slotAt(buffer, index) + 4] as number) & ~IS_ADDED;
}

/** Where the element lies, from the start of its page. */
export function offsetAt(buffer: View, index: number): number {
  return readU16(buffer.buf, slotAt(buffer, index) + 5);
}

/**
 * Returns the first slot with at least this hash, or the slot count.
 * It searches linearly from `guess`, to touch few CPU cache lines.
 */
export function findSlot(buffer: View, hash: number, guess = 0): number {
  const count = slotCount(buffer);
  let index = Math.max(0, guess);
  while (index < count && hashAt(buffer, index) < hash) index++;
  while (index > 0 && hashAt(buffer, index - 1) >= hash) index--;
  return index;
}

export function insertSlot(buffer: View, index: number, hash: number): void {
  assert(index === 0 || hashAt(buffer, index - 1) < hash, "a new slot follows a lower hash");
  assert(index === slotCount(buffer) || hash < hashAt(buffer, index), "a new slot precedes a higher hash");
  openSlot(buffer, index, BUFFER_SLOT_BYTES);
  writeU32(buffer.buf, slotAt(buffer, index), hash);
}

/** Points a slot at the end of the heap, where its element is written next. */
export function pointAtHeapEnd(buffer: View, index: number, isAdded: boolean): void {
  assert(heapEnd(buffer) <= 0xffff, "the offset of a buffered element fits into its slot");
  const at = slotAt(buffer, index);
  buffer.buf[at + 4] = isAdded ? IS_ADDED : 0;
  writeU16(buffer.buf, at + 5, heapEnd(buffer));
}

export function removeSlot(buffer: View, index: number): void {
  const count = slotCount(buffer);
  const last = slotAt(buffer, count - 1);
  buffer.buf.copyWithin(last + BUFFER_SLOT_BYTES, last, slotAt(buffer, index));
  setSlotCount(buffer, count - 1);
}

/** Moves the buffer's heap to a new spill page. Returns that page, and the buffer's page with an empty heap. */
export function splitOffHeap(buffer: View): { readonly spill: Buffer; readonly rest: Buffer } {
  const { buf, start, end } = buffer;
  const spill = Buffer.from(buf.subarray(start, start + heapEnd(buffer))).fill(0, 0, BUFFER_HEAP_START);
  spill[0] = SPILL;
  const slotsBytes = BUFFER_SLOT_BYTES * slotCount(buffer);
  const rest = new View();
  rest.end = capacityFor(BUFFER_HEAP_START + slotsBytes, Number.POSITIVE_INFINITY);
  rest.buf = Buffer.allocUnsafe(rest.end).fill(0);
  buf.copy(rest.buf, 0, start, start + BUFFER_HEAP_START);
  buf.copy(rest.buf, rest.end - slotsBytes, end - slotsBytes, end);
  const number = spillCount(buffer) + 1;
  assert(number <= MAX_SPILLS, "a spill has one of its buffer's page numbers");
  rest.buf[1] = number;
  setHeapEnd(rest, BUFFER_HEAP_START);
  for (let at = rest.end - slotsBytes + 4; at < rest.end; at += BUFFER_SLOT_BYTES) {
    const place = rest.buf[at] as number;
    if ((place & ~IS_ADDED) === 0) rest.buf[at] = place | number;
  }
  return { spill, rest: rest.buf };
}

// ---- filters

/** Returns an empty Bloom filter that is sized for `count` keys. */
export function makeFilter(count: number): View {
  const filter = new View();
  filter.end = BLOCK_BYTES * (1 + Math.ceil(count / KEYS_PER_BLOCK));
  filter.buf = Buffer.allocUnsafe(filter.end).fill(0);
  filter.buf[0] = FILTER;
  return filter;
}

export function addToFilter(filter: View, hash: number): void {
  const at = blockAt(filter, hash);
  writeU32(filter.buf, at, readU32(filter.buf, at) | bitsOf(hash, 0));
  writeU32(filter.buf, at + 4, readU32(filter.buf, at + 4) | bitsOf(hash, 1));
}

export function mayBeInFilter(filter: View, hash: number): boolean {
  const at = blockAt(filter, hash);
  return ((bitsOf(hash, 0) & ~readU32(filter.buf, at)) | (bitsOf(hash, 1) & ~readU32(filter.buf, at + 4))) === 0;
}

/**
 * Returns the offset of a hash's block in the filter.
 * The hash is mixed first, because the hashes in one buffer share their high bits.
 */
function blockAt({ start, end }: View, hash: number): number {
  const blockCount = (end - start) / BLOCK_BYTES - 1;
  return start + BLOCK_BYTES * (1 + (((Math.imul(hash, 0x9e3779b1) >>> 16) * blockCount) >>> 16));
}

function bitsOf(hash: number, word: 0 | 1): number {
  const mixed = Math.imul(hash ^ (hash >>> 7), WORD_FACTORS[word]);
  return (1 << (mixed >>> 27)) | (1 << (mixed >>> 22)) | (1 << (mixed >>> 17)) | (1 << (mixed >>> 12));
}
