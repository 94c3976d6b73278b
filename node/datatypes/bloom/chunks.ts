/**
 * Serializes a Bloom filter into chunks for BF.SCANDUMP and BF.LOADCHUNK. A DUMP payload consists of the same chunks.
 *
 *   header chunk = the filter's header · CRC-32
 *   data chunk   = "PKBD" · 1 to 64 × (page number u32 · the page's bytes) · CRC-32
 *
 * A data chunk's CRC is seeded with the CRC of the filter's parameters.
 * Pages are in ascending order, and all-zero pages are left out, so equal filters have equal chunks.
 * Page 0 is sent without the header. A client can forge a checksum, so every field is validated as well.
 */

import { assert } from "../../base/assert.ts";
import { readU32, writeU32 } from "../../base/bytes/bytes.ts";
import { crc32 } from "../../base/bytes/crc32.ts";
import type { Transaction } from "../../engine/transaction.ts";
import type { LiveRecord } from "../record.ts";
import { listPieces, loadPieces } from "../string/string-pieces.ts";
import { FILTER_HEADER_BYTES, PAGE_BYTES } from "./chain.ts";
import { BloomFilter } from "./filter.ts";
import {
  COUNTS_OFFSET,
  DEFAULT_PARAMETERS,
  FILTER_MAGIC,
  FilterHeader,
  LAYOUT_OFFSET,
  PAGED_LAYOUT,
} from "./header.ts";

export const FOREIGN_FILTER =
  "ERR this Bloom filter has another server's layout and cannot be loaded. Add its items to a new filter";
export const DAMAGED_CHUNK = "ERR received bad data: the chunk is damaged or belongs to another filter";

const DATA_MAGIC = 0x504b4244;
const WORD_BYTES = 4;
const MAX_CHUNK_PAGES = 64;
/**
 * A BF.SCANDUMP iterator is encoded as `subFilterCount * ITERATOR_PAGES + nextPage`.
 * `subFilterCount` is taken at the start of the dump, so that sub-filters added later are left out.
 */
const ITERATOR_PAGES = 2 ** 20;
const ZEROS = Buffer.alloc(PAGE_BYTES);

export interface Chunk {
  /** The iterator that BF.SCANDUMP returns with this chunk. The client passes it back to get the next chunk. */
  readonly next: number;
  readonly data: Buffer;
}

/** One page of a filter's bit array, with its byte offset in the stored filter. */
export interface PageBits {
  readonly offset: number;
  readonly bits: Buffer;
}

/** Whether `data`, the first chunk of a BF.SCANDUMP, is a filter header in Pika's format and not that of another server. */
function isBloomHeaderChunk(data: Buffer): boolean {
  return data.length === FILTER_HEADER_BYTES + WORD_BYTES && readU32(data, 0) === FILTER_MAGIC;
}

export function isDataChunk(data: Buffer): boolean {
  return data.length >= 2 * WORD_BYTES && readU32(data, 0) === DATA_MAGIC;
}

/**
 * Returns the chunk for `iterator`, which starts at 0. Returns undefined at the end, or for an invalid iterator.
 * Sub-filters that were added since the first call are left out, so the chunks always fit their header.
 */
export function readChunk(tx: Transaction, record: LiveRecord, iterator: number): Chunk | undefined {
  const { header } = new BloomFilter(record).open(tx);
  if (iterator === 0) return { next: header.subFilterCount * ITERATOR_PAGES, data: seal([header.encode()], 0) };
  if (!isIterator(header, iterator)) return undefined;
  header.subFilterCount = Math.floor(iterator / ITERATOR_PAGES);
  const pages = readPages(tx, record, { from: (iterator % ITERATOR_PAGES) * PAGE_BYTES, to: header.sizeBytes });
  const last = pages.at(-1);
  if (last === undefined) return undefined;
  const parts = pages.flatMap(({ offset, bits }) => [encodeWord(pageOf(offset)), bits]);
  const next = header.subFilterCount * ITERATOR_PAGES + pageOf(last.offset) + 1;
  return { next, data: seal([encodeWord(DATA_MAGIC), ...parts], seedOf(header)) };
}

/** Whether BF.SCANDUMP of this filter could have returned `iterator`. */
export function isIterator(header: FilterHeader, iterator: number): boolean {
  return iterator >= ITERATOR_PAGES && Math.floor(iterator / ITERATOR_PAGES) <= header.subFilterCount;
}

/** Returns the header in a chunk, or the error to reply. */
export function parseHeaderChunk(data: Buffer): FilterHeader | string {
  if (!isBloomHeaderChunk(data)) return FOREIGN_FILTER;
  if (!isSealed(data, 0)) return DAMAGED_CHUNK;
  if (data[LAYOUT_OFFSET] !== PAGED_LAYOUT) return FOREIGN_FILTER;
  const header = new FilterHeader(DEFAULT_PARAMETERS).read(data, 0);
  return header.isValid() && header.encode().equals(data.subarray(0, FILTER_HEADER_BYTES)) ? header : DAMAGED_CHUNK;
}

/** Returns the pages of a data chunk, as views into `data`. Returns undefined if the chunk is damaged or does not fit the header. */
export function parseDataChunk(header: FilterHeader, data: Buffer): PageBits[] | undefined {
  if (!isDataChunk(data)) return undefined;
  const pages: PageBits[] = [];
  const end = data.length - WORD_BYTES;
  let previous = -1;
  for (let at = WORD_BYTES; at < end;) {
    const page = readU32(data, at);
    const offset = Math.max(page * PAGE_BYTES, FILTER_HEADER_BYTES);
    const sizeBytes = Math.min((page + 1) * PAGE_BYTES, header.sizeBytes) - offset;
    at += WORD_BYTES + sizeBytes;
    if (page <= previous || sizeBytes <= 0 || at > end || pages.length === MAX_CHUNK_PAGES) return undefined;
    const bits = data.subarray(at - sizeBytes, at);
    if (isZero(bits)) return undefined;
    pages.push({ offset, bits });
    previous = page;
  }
  return pages.length > 0 && isSealed(data, seedOf(header)) ? pages : undefined;
}

/** Returns the first MAX_CHUNK_PAGES non-zero pages in the bytes [from, to). */
function readPages(tx: Transaction, record: LiveRecord, range: { from: number; to: number }): PageBits[] {
  const pages: PageBits[] = [];
  let from = Math.max(range.from, FILTER_HEADER_BYTES);
  while (from < range.to && pages.length < MAX_CHUNK_PAGES) {
    const pieces = listPieces(tx, record, { from, to: range.to, maxCount: MAX_CHUNK_PAGES - pages.length });
    loadPieces(tx, record, pieces);
    for (const piece of pieces) {
      from = piece.to;
      if (piece.buf === undefined) continue;
      assert(pageOf(piece.from) === pageOf(piece.to - 1), "the chunks of a filter's tree are its pages");
      const bits = piece.buf.subarray(piece.start, piece.start + piece.to - piece.from);
      if (!isZero(bits)) pages.push({ offset: piece.from, bits });
    }
  }
  return pages;
}

function pageOf(offset: number): number {
  return Math.floor(offset / PAGE_BYTES);
}

function isZero(bits: Buffer): boolean {
  return bits.compare(ZEROS, 0, bits.length) === 0;
}

function encodeWord(value: number): Buffer {
  const buf = Buffer.allocUnsafe(WORD_BYTES);
  writeU32(buf, 0, value);
  return buf;
}

function seedOf(header: FilterHeader): number {
  return crc32(header.encode(), 0, COUNTS_OFFSET);
}

/** Joins the parts and appends their checksum. */
function seal(parts: readonly Buffer[], seed: number): Buffer {
  const data = Buffer.concat([...parts, encodeWord(0)]);
  writeU32(data, data.length - WORD_BYTES, crc32(data, 0, data.length - WORD_BYTES, seed));
  return data;
}

function isSealed(data: Buffer, seed: number): boolean {
  return readU32(data, data.length - WORD_BYTES) === crc32(data, 0, data.length - WORD_BYTES, seed);
}
