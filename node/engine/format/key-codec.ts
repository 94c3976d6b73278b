/**
 * Encodes and decodes the keys of the database. No other file does so. The format is specified in docs/formats/keys.md.
 *
 * Grammar: generation u64, kind u8, rest; all integers big-endian. Generation 0 holds the node's own records.
 * Example: generation 7, user key `a`, hash 0x9d3c01f2 → 00 00 00 00 00 00 00 07 01 9d 3c 01 f2 61.
 * An id that does not fit its field fails an assertion.
 */

import { assert } from "../../base/assert.ts";
import { type BufferRange, copyRange, readU32, readU64, writeU32, writeU64 } from "../../base/bytes/bytes.ts";
import type { Keyspace } from "../../meta/tables/databases.ts";
import type { StoreRange } from "../store/store.ts";
import type { PageNumber, TreeId } from "../transaction.ts";
import { saltOf } from "./keyspace-salt.ts";

/** The local key prefix of one lifetime of a replica's data. Generations start at 1, and a node never reuses one. */
export type Generation = number;

/** The values of a key's kind byte in a slot's generation. */
const KIND_BODY = 0x00;
const KIND_RECORD = 0x01;
export const KIND_PAGE = 0x02;
export const KIND_EXPIRY = 0x03;
export const KIND_DROPPED_TREE = 0x04;
/** The kind byte of a record outside key space 0. Unlike with KIND_RECORD, the key includes the key space's number. */
const KIND_KEYSPACE_RECORD = 0x05;
const KIND_INDEX_BLOCK = 0x06;
const KIND_INDEX_STATE = 0x07;

/** The values of a key's kind byte in generation 0, which holds the node's own metadata. */
const NODE_COUNTERS = 0x01;
const NODE_SLOT = 0x02;
const NODE_DROPPED_GENERATION = 0x03;
const NODE_INCOMING_GENERATION = 0x04;
const NODE_BATCH_MARK = 0x05;

const GENERATION_BYTES = 8;
const PREFIX_BYTES = 9;
/** One more than the highest key space. */
export const KEYSPACES = 2 ** 32;
/** Where the user key starts in the key of an expiry entry. */
export const EXPIRY_KEY_OFFSET = PREFIX_BYTES + 12;
/** Where the user key starts in an index key, which is a key space and a user key. */
export const INDEX_KEY_OFFSET = 4;
/** Where the index key starts in the key of a block of the ordered index. */
export const BLOCK_KEY_OFFSET = PREFIX_BYTES + 8;
const TREE_BYTES = 6;
const TWO_32 = 0x1_0000_0000;
const MAX_TREE_ID = 2 ** 48 - 1;

/** Longest user key in bytes; the router refuses longer ones before they come here. */
export const MAX_USER_KEY_BYTES = 65_535;
export const MAX_INDEX_KEY_BYTES = INDEX_KEY_OFFSET + MAX_USER_KEY_BYTES;

function newKey(generation: Generation, kind: number, restBytes: number): Buffer {
  const key = Buffer.allocUnsafe(PREFIX_BYTES + restBytes);
  writeU64(key, 0, generation);
  key[8] = kind;
  return key;
}

/** The minimum length of a valid key without its generation prefix, indexed by kind byte. It lists the kinds of slot data. */
const MIN_DATA_KEY_BYTES: readonly (number | undefined)[] = Object.assign([], {
  [KIND_RECORD]: 1 + 4,
  [KIND_PAGE]: 1 + TREE_BYTES,
  [KIND_EXPIRY]: 1 + 12,
  [KIND_DROPPED_TREE]: 1 + TREE_BYTES,
  [KIND_KEYSPACE_RECORD]: 1 + 8,
});

/** Whether a snapshot's key with this kind byte and length is valid slot data. Keys of the ordered index do not count as data. */
export function isDataKey(kind: number, sizeBytes: number): boolean {
  return sizeBytes >= (MIN_DATA_KEY_BYTES[kind] ?? Number.POSITIVE_INFINITY);
}

export function generationOf(key: Buffer): Generation {
  return readU64(key, 0);
}

/** Returns the key under which the node's counters are stored. */
export function countersKey(): Buffer {
  return newKey(0, NODE_COUNTERS, 0);
}

export function slotKey(table: number, slot: number): Buffer {
  const key = newKey(0, NODE_SLOT, 6);
  writeU32(key, PREFIX_BYTES, table);
  key.writeUInt16BE(slot, PREFIX_BYTES + 4);
  return key;
}

/** The table and slot that a slot record's key names. */
export function parseSlotKey(key: Buffer): { readonly table: number; readonly slot: number } {
  assert(key.length === PREFIX_BYTES + 6 && key[8] === NODE_SLOT, "a slot record's key has 15 bytes");
  return { table: readU32(key, PREFIX_BYTES), slot: key.readUInt16BE(PREFIX_BYTES + 4) };
}

/** All slot records of the node. */
export function slotKeyRange(): StoreRange {
  return kindRange(0, NODE_SLOT);
}

/** Returns the key that marks a generation for deletion by the collector. */
export function droppedGenerationKey(generation: Generation): Buffer {
  const key = newKey(0, NODE_DROPPED_GENERATION, 8);
  writeU64(key, PREFIX_BYTES, generation);
  return key;
}

export function parseDroppedGenerationKey(key: Buffer): Generation {
  return readU64(key, PREFIX_BYTES);
}

export function droppedGenerationRange(): StoreRange {
  return kindRange(0, NODE_DROPPED_GENERATION);
}

/** Returns the key that marks a generation as receiving a snapshot. */
export function incomingGenerationKey(generation: Generation): Buffer {
  const key = newKey(0, NODE_INCOMING_GENERATION, 8);
  writeU64(key, PREFIX_BYTES, generation);
  return key;
}

/** Returns the range of all marks of incoming generations. `parseDroppedGenerationKey` can parse these keys too. */
export function incomingGenerationRange(): StoreRange {
  return kindRange(0, NODE_INCOMING_GENERATION);
}

/**
 * Returns the key that only the first synced batch writes. It sorts before the keys from `batchMarkKey`.
 * If it is missing, the database has lost its first batches (storage/batch-marks.ts).
 */
export function batchOriginKey(): Buffer {
  return newKey(0, NODE_BATCH_MARK, 0);
}

/**
 * Returns the marker key that synced batch `number` writes, so that lost batches can be detected (storage/batch-marks.ts).
 * Each batch deletes the previous marker. The keys repeat after 2^16 batches, which bounds the number of those tombstones.
 */
export function batchMarkKey(number: number): Buffer {
  const key = newKey(0, NODE_BATCH_MARK, 2);
  key.writeUInt16BE(number % 2 ** 16, PREFIX_BYTES);
  return key;
}

export function batchMarkRange(): StoreRange {
  return kindRange(0, NODE_BATCH_MARK);
}

/** Where the records of one database are stored. */
export interface RecordPlace {
  readonly generation: Generation;
  readonly keyspace: Keyspace;
}

/** Allocates a record key with the prefix for this generation and key space, followed by `restBytes` for the caller to fill. */
function newRecordKey({ generation, keyspace }: RecordPlace, restBytes: number): Buffer {
  if (keyspace === 0) return newKey(generation, KIND_RECORD, restBytes);
  const key = newKey(generation, KIND_KEYSPACE_RECORD, 4 + restBytes);
  writeU32(key, PREFIX_BYTES, keyspace);
  return key;
}

/** Returns the database key of a user key's record. `hash` is the unsalted hash of the user key. */
export function recordKey(place: RecordPlace, hash: number, userKey: BufferRange): Buffer {
  const key = newRecordKey(place, 4 + userKey.end - userKey.start);
  const offset = recordKeyOffset(key);
  writeU32(key, offset - 4, hash);
  copyRange(userKey.buf, userKey.start, userKey.end, key, offset);
  return key;
}

/** Whether a database key within a slot's generation belongs to a record, as opposed to a page or an index entry. */
export function isRecordKey(key: Buffer, start = 0): boolean {
  const kind = key[start + GENERATION_BYTES];
  return kind === KIND_RECORD || kind === KIND_KEYSPACE_RECORD;
}

/** Returns the key of a long record's body, given the record's key. Bodies sort in the same order as their records. */
export function bodyKey(key: Buffer): Buffer {
  const body = Buffer.allocUnsafe(key.length + 1);
  body.set(key, 1);
  copyRange(key, 0, GENERATION_BYTES, body, 0);
  body[GENERATION_BYTES] = KIND_BODY;
  return body;
}

/**
 * Returns the key range of the bodies that belong to a range of records.
 * The given range must not extend past the start of the next generation.
 */
export function bodyRange({ gte, lt }: StoreRange): StoreRange {
  const generation = generationOf(gte);
  return { gte: bodyKey(gte), lt: generationOf(lt) === generation ? bodyKey(lt) : kindRange(generation, KIND_BODY).lt };
}

/**
 * Narrows a key range within one generation, so that it excludes the bodies of long records.
 * Bodies sort first in a generation, so only the lower bound changes.
 */
export function withoutBodies({ gte, lt }: StoreRange): StoreRange {
  return { gte: gte[GENERATION_BYTES] === KIND_BODY ? kindRange(generationOf(gte), KIND_BODY).lt : gte, lt };
}

/** Where the user key starts in the key of a record. */
export function recordKeyOffset(key: Buffer, start = 0): number {
  return start + (key[start + 8] === KIND_RECORD ? PREFIX_BYTES + 4 : PREFIX_BYTES + 8);
}

export function recordKeyspace(key: Buffer): Keyspace {
  return key[8] === KIND_RECORD ? 0 : readU32(key, PREFIX_BYTES);
}

/** The hash in a record's key. */
export function recordKeyHash(key: Buffer, start = 0): number {
  return readU32(key, recordKeyOffset(key, start) - 4);
}

/** The hash in a record's key, with the salt of its key space. */
export function saltedHashOf(key: Buffer): number {
  return (recordKeyHash(key) ^ saltOf(recordKeyspace(key))) >>> 0;
}

/** All records of a key space whose hash is at least `fromHash`. */
export function recordRange(place: RecordPlace, fromHash: number, limit?: number): StoreRange {
  const gte = newRecordKey(place, 4);
  writeU32(gte, gte.length - 4, fromHash);
  const range = { gte, lt: keyspacesRange(place.generation, place.keyspace, place.keyspace + 1).lt };
  return limit === undefined ? range : { ...range, limit };
}

/**
 * Returns the range of all records in the key spaces `[first, end)`.
 * Key space 0 must be requested alone, because pages sort between it and the others.
 */
export function keyspacesRange(generation: Generation, first: Keyspace, end: Keyspace): StoreRange {
  assert(first > 0 || end === 1, "key space 0 is a range of its own");
  if (first === 0) return kindRange(generation, KIND_RECORD);
  const gte = newRecordKey({ generation, keyspace: first }, 0);
  if (end === KEYSPACES) return { gte, lt: kindRange(generation, KIND_KEYSPACE_RECORD).lt };
  return { gte, lt: newRecordKey({ generation, keyspace: end }, 0) };
}

export function pageKey(generation: Generation, tree: TreeId, page: PageNumber): Buffer {
  const key = newKey(generation, KIND_PAGE, TREE_BYTES + 4);
  writeTreeId(key, tree);
  writeU32(key, PREFIX_BYTES + TREE_BYTES, page);
  return key;
}

/** Returns a page's database key, given its encoded tree id and page number in `buf[start, start + 10)`. */
export function rawPageKey(
  generation: Generation,
  numbers: { readonly buf: Buffer; readonly start: number; readonly end: number },
): Buffer {
  const key = newKey(generation, KIND_PAGE, TREE_BYTES + 4);
  numbers.buf.copy(key, PREFIX_BYTES, numbers.start, numbers.end);
  return key;
}

/** All pages of a tree. */
export function treeRange(generation: Generation, tree: TreeId, limit?: number): StoreRange {
  const gte = newKey(generation, KIND_PAGE, TREE_BYTES);
  writeTreeId(gte, tree);
  const lt = newKey(generation, KIND_PAGE, TREE_BYTES + 5);
  writeTreeId(lt, tree);
  lt.fill(0xff, PREFIX_BYTES + TREE_BYTES);
  return limit === undefined ? { gte, lt } : { gte, lt, limit };
}

/**
 * Returns the key of a record's entry in the expiry index. The expirer checks the record once `expireAtMs` has passed.
 * `hash` is the salted hash (keyspace-salt.ts).
 */
export function expiryKey(
  generation: Generation,
  due: { readonly expireAtMs: number; readonly hash: number },
  userKey: BufferRange,
): Buffer {
  const key = newKey(generation, KIND_EXPIRY, 12 + userKey.end - userKey.start);
  writeU64(key, PREFIX_BYTES, due.expireAtMs);
  writeU32(key, PREFIX_BYTES + 8, due.hash);
  copyRange(userKey.buf, userKey.start, userKey.end, key, EXPIRY_KEY_OFFSET);
  return key;
}

/** When an expiry entry is due: milliseconds since 1970. */
export function expiryKeyTime(key: Buffer): number {
  return readU64(key, PREFIX_BYTES);
}

/** The salted hash in an expiry entry. */
export function expiryKeyHash(key: Buffer): number {
  return readU32(key, PREFIX_BYTES + 8);
}

/** Returns the range of a generation's expiry entries, which sort by time. It starts at `gte`, if given. */
export function expiryRange(generation: Generation, limit: number, gte?: Buffer): StoreRange {
  const range = kindRange(generation, KIND_EXPIRY);
  return { gte: gte ?? range.gte, lt: range.lt, limit };
}

/** Returns the key that marks a tree's pages for deletion by the collector. */
export function droppedTreeKey(generation: Generation, tree: TreeId): Buffer {
  const key = newKey(generation, KIND_DROPPED_TREE, TREE_BYTES);
  writeTreeId(key, tree);
  return key;
}

/** Returns the tree id in the mark of a dropped tree. It works on the key of a page too. */
export function parseDroppedTreeKey(key: Buffer): TreeId {
  return key.readUInt16BE(PREFIX_BYTES) * TWO_32 + readU32(key, PREFIX_BYTES + 2);
}

export function droppedTreeRange(generation: Generation, limit: number): StoreRange {
  return { ...kindRange(generation, KIND_DROPPED_TREE), limit };
}

/**
 * Whether keys with this kind byte belong to the ordered index, which each replica maintains by itself.
 * These kinds must sort after all kinds of data, because a base copy stops at the first key of the index.
 */
export function isIndexKind(kind: number): boolean {
  return kind === KIND_INDEX_BLOCK || kind === KIND_INDEX_STATE;
}

/** Where the blocks of one run of an ordered index are stored. */
export interface RunPlace {
  readonly generation: Generation;
  readonly run: number;
}

/** Returns the database key of a block of the ordered index. `buf[start, end)` is the last index key in that block. */
export function indexBlockKey({ generation, run }: RunPlace, { buf, start, end }: BufferRange): Buffer {
  const key = newKey(generation, KIND_INDEX_BLOCK, BLOCK_KEY_OFFSET - PREFIX_BYTES + end - start);
  copyRange(buf, start, end, key, writeU64(key, PREFIX_BYTES, run));
  return key;
}

/** Returns the range of a run's blocks whose last index key is at least `from`. */
export function indexRunRange({ generation, run }: RunPlace, from: Buffer = Buffer.alloc(0)): StoreRange {
  const gte = indexBlockKey({ generation, run }, { buf: from, start: 0, end: from.length });
  return { gte, lt: indexBlockKey({ generation, run: run + 1 }, { buf: from, start: 0, end: 0 }) };
}

/** Returns the range of index keys for the user keys `[gte, lt)` in a key space. An undefined `lt` means no upper bound. */
export function indexBounds(keyspace: Keyspace, gte: Buffer, lt: Buffer | undefined): StoreRange {
  const bound = (buf: Buffer) => {
    // Truncate an overlong bound to one byte more than the longest key. It still compares the same with every key.
    const end = Math.min(buf.length, MAX_USER_KEY_BYTES + 1);
    const out = Buffer.allocUnsafe(INDEX_KEY_OFFSET + end);
    copyRange(buf, 0, end, out, writeU32(out, 0, keyspace));
    return out;
  };
  if (lt !== undefined) return { gte: bound(gte), lt: bound(lt) };
  if (keyspace === KEYSPACES - 1) return { gte: bound(gte), lt: Buffer.alloc(MAX_INDEX_KEY_BYTES + 1, 0xff) };
  const next = Buffer.allocUnsafe(INDEX_KEY_OFFSET);
  writeU32(next, 0, keyspace + 1);
  return { gte: bound(gte), lt: next };
}

/** All blocks of a generation's ordered index. */
export function wholeIndexRange(generation: Generation): StoreRange {
  return kindRange(generation, KIND_INDEX_BLOCK);
}

export function indexStateKey(generation: Generation): Buffer {
  return newKey(generation, KIND_INDEX_STATE, 0);
}

/** The keys of a generation without its ordered index, which sorts last. */
export function generationDataRange(generation: Generation): StoreRange {
  return { gte: newKey(generation, 0, 0), lt: newKey(generation, KIND_INDEX_BLOCK, 0) };
}

/** All keys of a generation. */
export function generationRange(generation: Generation, limit?: number): StoreRange {
  const range = { gte: newKey(generation, 0, 0), lt: newKey(generation + 1, 0, 0) };
  return limit === undefined ? range : { ...range, limit };
}

function kindRange(generation: Generation, kind: number): StoreRange {
  return { gte: newKey(generation, kind, 0), lt: newKey(generation, kind + 1, 0) };
}

function writeTreeId(key: Buffer, tree: TreeId): void {
  assert(tree > 0 && tree <= MAX_TREE_ID, "a tree id is a u48 from 1");
  const high = Math.floor(tree / TWO_32);
  key.writeUInt16BE(high, PREFIX_BYTES);
  writeU32(key, PREFIX_BYTES + 2, tree - high * TWO_32);
}
