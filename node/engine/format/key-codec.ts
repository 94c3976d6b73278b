/**
 * The keys of the database: this file alone makes and takes them apart. Source: docs/formats/keys.md.
 *
 * Grammar: generation u64, kind u8, rest; all integers big-endian. Generation 0 holds the node's own records.
 * Example: generation 7, user key `a`, hash 0x9d3c01f2 → 00 00 00 00 00 00 00 07 01 9d 3c 01 f2 61.
 * Refuses (by assertion) ids out of the range of their field.
 */

import { assert } from "../../base/assert.ts";
import { type BufferRange, copyRange, readU32, readU64, writeU32, writeU64 } from "../../base/bytes/bytes.ts";
import type { Keyspace } from "../../meta/tables/databases.ts";
import type { StoreRange } from "../store/store.ts";
import type { PageNumber, TreeId } from "../transaction.ts";

/** A generation: the local key prefix of one life of a replica's data; from 1, never reused on this node. */
export type Generation = number;

/** The kind byte within the generations of slots. */
const KIND_BODY = 0x00;
const KIND_RECORD = 0x01;
export const KIND_PAGE = 0x02;
const KIND_EXPIRY = 0x03;
export const KIND_DROPPED_TREE = 0x04;
/** A record of another key space than 0. */
const KIND_KEYSPACE_RECORD = 0x05;
const KIND_INDEX_BLOCK = 0x06;
const KIND_INDEX_STATE = 0x07;

/** The kind byte within generation 0. */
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

/** The shortest key of each kind that holds data, without its generation. */
const MIN_DATA_KEY_BYTES: readonly (number | undefined)[] = Object.assign([], {
  [KIND_RECORD]: 1 + 4,
  [KIND_PAGE]: 1 + TREE_BYTES,
  [KIND_EXPIRY]: 1 + 12,
  [KIND_DROPPED_TREE]: 1 + TREE_BYTES,
  [KIND_KEYSPACE_RECORD]: 1 + 8,
});

/** Whether a snapshot's key with this first byte and length can belong to a slot's data. The ordered index does not. */
export function isDataKey(kind: number, sizeBytes: number): boolean {
  return sizeBytes >= (MIN_DATA_KEY_BYTES[kind] ?? Number.POSITIVE_INFINITY);
}

export function generationOf(key: Buffer): Generation {
  return readU64(key, 0);
}

/** The record that holds the node's counters. */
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

/** Marks a generation whose keys the collector is to delete. */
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

/** Marks a generation that a snapshot is being written to. */
export function incomingGenerationKey(generation: Generation): Buffer {
  const key = newKey(0, NODE_INCOMING_GENERATION, 8);
  writeU64(key, PREFIX_BYTES, generation);
  return key;
}

/** All such marks; `parseDroppedGenerationKey` reads them too. */
export function incomingGenerationRange(): StoreRange {
  return kindRange(0, NODE_INCOMING_GENERATION);
}

/** Says that the database has its first marked batch. It comes first among the marks. */
export function batchOriginKey(): Buffer {
  return newKey(0, NODE_BATCH_MARK, 0);
}

/** The mark of a synced batch. Keys are used again, which bounds the number of their tombstones. */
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

/** A key that begins as those of the place's records do, with room behind that. */
function newRecordKey({ generation, keyspace }: RecordPlace, restBytes: number): Buffer {
  if (keyspace === 0) return newKey(generation, KIND_RECORD, restBytes);
  const key = newKey(generation, KIND_KEYSPACE_RECORD, 4 + restBytes);
  writeU32(key, PREFIX_BYTES, keyspace);
  return key;
}

/** The key of the record of user key `buf[start, end)` with that hash, which is not salted. */
export function recordKey(place: RecordPlace, hash: number, userKey: BufferRange): Buffer {
  const key = newRecordKey(place, 4 + userKey.end - userKey.start);
  const offset = recordKeyOffset(key);
  writeU32(key, offset - 4, hash);
  copyRange(userKey.buf, userKey.start, userKey.end, key, offset);
  return key;
}

/** Whether a key of a slot's generation is that of a record. */
export function isRecordKey(key: Buffer, start = 0): boolean {
  const kind = key[start + GENERATION_BYTES];
  return kind === KIND_RECORD || kind === KIND_KEYSPACE_RECORD;
}

/** The key of a long record's body, from the record's key. Bodies have the order of their records. */
export function bodyKey(key: Buffer): Buffer {
  const body = Buffer.allocUnsafe(key.length + 1);
  body.set(key, 1);
  copyRange(key, 0, GENERATION_BYTES, body, 0);
  body[GENERATION_BYTES] = KIND_BODY;
  return body;
}

/** The bodies of the records in a range, which must end within its generation or at the start of the next. */
export function bodyRange({ gte, lt }: StoreRange): StoreRange {
  const generation = generationOf(gte);
  return { gte: bodyKey(gte), lt: generationOf(lt) === generation ? bodyKey(lt) : kindRange(generation, KIND_BODY).lt };
}

/** A range of one generation without its bodies, which sort first. */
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

/** All records of a key space whose hash is at least `fromHash`. */
export function recordRange(place: RecordPlace, fromHash: number, limit?: number): StoreRange {
  const gte = newRecordKey(place, 4);
  writeU32(gte, gte.length - 4, fromHash);
  const range = { gte, lt: keyspacesRange(place.generation, place.keyspace, place.keyspace + 1).lt };
  return limit === undefined ? range : { ...range, limit };
}

/** All records of the key spaces from `first` up to `end`, without that. Key space 0 must be alone, as pages lie behind it. */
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

/** The key of a page from tree id and page number as they lie in `buf[start, start + 10)`. */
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

/** The expiry entry of a record: visited by the expirer from `expireAtMs` on. Its hash is salted (keyspace-salt.ts). */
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

/** The expiry entries of a generation, the earliest first, from `gte` on where it is given. */
export function expiryRange(generation: Generation, limit: number, gte?: Buffer): StoreRange {
  const range = kindRange(generation, KIND_EXPIRY);
  return { gte: gte ?? range.gte, lt: range.lt, limit };
}

/** Marks a tree whose pages the collector is to delete. */
export function droppedTreeKey(generation: Generation, tree: TreeId): Buffer {
  const key = newKey(generation, KIND_DROPPED_TREE, TREE_BYTES);
  writeTreeId(key, tree);
  return key;
}

/** It also reads the tree from the key of a page. */
export function parseDroppedTreeKey(key: Buffer): TreeId {
  return key.readUInt16BE(PREFIX_BYTES) * TWO_32 + readU32(key, PREFIX_BYTES + 2);
}

export function droppedTreeRange(generation: Generation, limit: number): StoreRange {
  return { ...kindRange(generation, KIND_DROPPED_TREE), limit };
}

/**
 * Whether keys of this kind belong to the ordered index, which each replica keeps for itself.
 * A base copy ends at the first such key, so no kind that holds data may sort after them.
 */
export function isIndexKind(kind: number): boolean {
  return kind === KIND_INDEX_BLOCK || kind === KIND_INDEX_STATE;
}

/** Where the blocks of one run of an ordered index are stored. */
export interface RunPlace {
  readonly generation: Generation;
  readonly run: number;
}

/** The key of the block that ends with this index key. */
export function indexBlockKey({ generation, run }: RunPlace, { buf, start, end }: BufferRange): Buffer {
  const key = newKey(generation, KIND_INDEX_BLOCK, BLOCK_KEY_OFFSET - PREFIX_BYTES + end - start);
  copyRange(buf, start, end, key, writeU64(key, PREFIX_BYTES, run));
  return key;
}

/** The blocks of a run that end with the index key `from` or after it. */
export function indexRunRange({ generation, run }: RunPlace, from: Buffer = Buffer.alloc(0)): StoreRange {
  const gte = indexBlockKey({ generation, run }, { buf: from, start: 0, end: from.length });
  return { gte, lt: indexBlockKey({ generation, run: run + 1 }, { buf: from, start: 0, end: 0 }) };
}

/** The index keys of a key space whose user keys lie from `gte` up to `lt`, or to the end. */
export function indexBounds(keyspace: Keyspace, gte: Buffer, lt: Buffer | undefined): StoreRange {
  const bound = (buf: Buffer) => {
    // A bound that is longer than every key compares with them as its beginning does.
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
