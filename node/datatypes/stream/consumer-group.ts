/**
 * A consumer group of a stream. All groups of a stream share one tree, with the keys and values shown below.
 * Each group has a number `g` and each consumer a number `c`, stored as varints. Long names thus do not enlarge pending entries.
 *
 *   00 name     → g, last delivered id, entries read i64           a group
 *   g 01 name   → c, seen at u64 [, tried at u64, active at u64]   a consumer
 *   g 02 c      → name                                             a consumer's name, by its number
 *   g 03 id     → c, delivered at u64, delivery count u64          a pending entry
 *   g 04 c id   → nothing                                          an index of the pending entries by consumer
 *
 * If a consumer's three timestamps are equal, only the first is stored. That is the format of release 0.2.0.
 * "Active at" is stored plus 1, so that NEVER_ACTIVE becomes 0.
 * Example: a group named "g", with number 1, that has read nothing: 00 67 → 01, 16 bytes 00, 8 bytes ff.
 * Each operation on one consumer or one pending entry takes O(log n).
 */

import { present } from "../../base/assert.ts";
import { copyRange, readU64, writeU64 } from "../../base/bytes/bytes.ts";
import { readVarint, varintSize, writeVarint } from "../../base/bytes/varint.ts";
import type { View } from "../../engine/transaction.ts";
import { missFrom, visitAhead } from "../lookahead.ts";
import { streamFacts } from "./facts.ts";
import type { GroupTree } from "./group-tree.ts";
import { ID_BYTES, readId, type StreamId, writeId } from "./id.ts";

/** The value of a group's `entriesRead` when the count is unknown. */
export const UNKNOWN_READ = -1n;

const GROUPS = Buffer.from([0]);
const CONSUMER = 1;
const CONSUMER_NAME = 2;
const PENDING = 3;
const OWNED = 4;
const NOTHING = Buffer.alloc(0);

/** A consumer's `activeMs` until it has got an entry. */
export const NEVER_ACTIVE = -1;

/** A consumer's timestamps, in ms since 1970. */
export interface ConsumerTimes {
  /** When the consumer was created, last received an entry, or last read its pending entries. This is Redis 7.0's seen time. */
  readonly seenMs: number;
  /** When the consumer last tried to read or claim: the seen time of Redis 7.2 and later. */
  readonly triedMs: number;
  /** When an entry last became pending for the consumer. */
  readonly activeMs: number;
}

export interface Consumer extends ConsumerTimes {
  readonly name: Buffer;
  readonly number: number;
}

export interface Pending {
  readonly id: StreamId;
  /** The number of the consumer that owns the entry. */
  readonly owner: number;
  readonly deliveredMs: number;
  /** How often the entry was delivered, as a signed 64-bit integer. */
  readonly deliveryCount: bigint;
}

export class StreamGroup {
  readonly name: Buffer;
  /** The id of the last delivered entry. After changing `lastId` or `entriesRead`, call `store`. */
  lastId: StreamId = 0n;
  entriesRead = UNKNOWN_READ;
  readonly #tree: GroupTree;
  readonly #number: number;
  readonly #pendingPrefix: Buffer;

  private constructor(tree: GroupTree, name: Buffer, number: number) {
    this.#tree = tree;
    this.name = name;
    this.#number = number;
    this.#pendingPrefix = this.#prefix(PENDING);
  }

  /** Returns a new group, which the caller must `store`. The tree must already exist. */
  static create(tree: GroupTree, name: Buffer): StreamGroup {
    return new StreamGroup(tree, name, tree.nextNumber++);
  }

  static find(tree: GroupTree, name: Buffer): StreamGroup | undefined {
    const value = tree.get(withName(GROUPS, name));
    return value && StreamGroup.#decode(tree, name, value);
  }

  static count(tree: GroupTree): number {
    return tree.countWith(GROUPS);
  }

  /** Yields all groups, ordered by name. The names are valid until the tree changes. */
  static *all(tree: GroupTree): Generator<StreamGroup> {
    for (const { key, value } of tree.walk(GROUPS)) yield StreamGroup.#decode(tree, bytesOf(key, GROUPS.length), value);
  }

  static #decode(tree: GroupTree, name: Buffer, { buf, start, end }: View): StreamGroup {
    const group = new StreamGroup(tree, name, readVarint(buf, start));
    group.lastId = readId(buf, end - 8 - ID_BYTES);
    group.entriesRead = buf.readBigInt64BE(end - 8);
    return group;
  }

  store(): void {
    const value = withNumber(this.#number, ID_BYTES + 8);
    const at = writeId(value, value.length - 8 - ID_BYTES, this.lastId);
    value.writeBigInt64BE(BigInt.asIntN(64, this.entriesRead), at);
    this.#tree.put(withName(GROUPS, this.name), value);
  }

  /** Removes the group with its consumers and pending entries. */
  destroy(): void {
    const tree = this.#tree;
    if (StreamGroup.count(tree) === 1) {
      tree.discard();
      return;
    }
    tree.delete(withName(GROUPS, this.name));
    tree.removeWith(withNumber(this.#number, 0));
  }

  // ---- consumers

  countConsumers(): number {
    return this.#tree.countWith(this.#prefix(CONSUMER));
  }

  findConsumer(name: Buffer): Consumer | undefined {
    const value = this.#tree.get(withName(this.#prefix(CONSUMER), name));
    return value && decodeConsumer(name, value);
  }

  /** Yields the group's consumers, ordered by name. The names are valid until the tree changes. */
  *consumers(): Generator<Consumer> {
    const prefix = this.#prefix(CONSUMER);
    for (const { key, value } of this.#tree.walk(prefix)) yield decodeConsumer(bytesOf(key, prefix.length), value);
  }

  /** Returns the name of a pending entry's owner, valid until the tree changes. */
  nameOf(owner: number): Buffer {
    return bytesOf(present(this.#tree.get(this.#prefixOf(CONSUMER_NAME, owner)), "the name of a consumer"), 0);
  }

  /** Creates or updates a consumer, and returns its number. `known` must be the result of `findConsumer(name)`. */
  putConsumer(name: Buffer, { seenMs, triedMs, activeMs }: ConsumerTimes, known: Consumer | undefined): number {
    const tree = this.#tree;
    if (known?.seenMs === seenMs && known.triedMs === triedMs && known.activeMs === activeMs) return known.number;
    const number = known?.number ?? tree.nextNumber++;
    const isShort = triedMs === seenMs && activeMs === seenMs;
    const value = withNumber(number, isShort ? 8 : 24);
    const at = writeU64(value, varintSize(number), seenMs);
    if (!isShort) writeU64(value, writeU64(value, at, triedMs), activeMs + 1);
    tree.put(withName(this.#prefix(CONSUMER), name), value);
    if (known !== undefined) return number;
    tree.put(this.#prefixOf(CONSUMER_NAME, number), name);
    streamFacts.createdConsumers++;
    return number;
  }

  /** Removes a consumer with its pending entries. Returns the number of those entries. */
  deleteConsumer({ name, number }: Consumer): number {
    const tree = this.#tree;
    const ids = [...this.ownedIds(number, 0n)];
    const lookUp = (id: StreamId) => this.findPending(id);
    visitAhead(ids, { tx: tree.tree.tx, lookUp }, (id) => tree.delete(withId(this.#pendingPrefix, id)));
    tree.removeWith(this.#prefixOf(OWNED, number));
    tree.delete(this.#prefixOf(CONSUMER_NAME, number));
    tree.delete(withName(this.#prefix(CONSUMER), name));
    streamFacts.deletedConsumers++;
    return ids.length;
  }

  /**
   * Creates or updates a consumer, sets all its timestamps to `seenMs`, and returns its number.
   * With equal timestamps, the consumer is stored in the format of release 0.2.0.
   */
  seeConsumer(name: Buffer, seenMs: number): number {
    return this.putConsumer(name, { seenMs, triedMs: seenMs, activeMs: seenMs }, this.findConsumer(name));
  }

  // ---- pending entries

  /** Counts the pending entries of the consumer `owner`, or of the whole group if it is omitted. */
  countPending(owner?: number): number {
    return this.#tree.countWith(owner === undefined ? this.#pendingPrefix : this.#prefixOf(OWNED, owner));
  }

  findPending(id: StreamId): Pending | undefined {
    const value = this.#tree.get(withId(this.#pendingPrefix, id));
    return value && decodePending(id, value);
  }

  /** Reads the pages that changing a pending entry needs. */
  readToChange(id: StreamId): void {
    const pending = this.findPending(id);
    if (pending !== undefined) this.#tree.get(withId(this.#prefixOf(OWNED, pending.owner), id));
  }

  /** Returns the largest pending id. The group must have a pending entry. */
  lastPendingId(): StreamId {
    return idOf(this.#tree.lastWith(this.#pendingPrefix).key);
  }

  /**
   * Yields the pending entries in id order, from the id `first` on. If `owner` is given, yields only that consumer's entries.
   * The stream's groups must not be modified during the iteration.
   */
  *pending(first: StreamId, owner?: number): Generator<Pending> {
    if (owner !== undefined) {
      let count = 0;
      for (const id of this.ownedIds(owner, first)) yield this.#findOwned(owner, id, count++);
      return;
    }
    const prefix = this.#pendingPrefix;
    for (const { key, value } of this.#tree.walk(prefix, withId(prefix, first))) yield decodePending(idOf(key), value);
  }

  /** Finds a consumer's pending entry. After a MISS, it requests as many further entries as the walk has passed. */
  #findOwned(owner: number, id: StreamId, passedCount: number): Pending {
    try {
      return present(this.findPending(id), "a consumer's pending entry");
    } catch (thrown) {
      const ids = this.ownedIds(owner, id);
      const lookUp = () => this.findPending(ids.next().value ?? id);
      throw missFrom(thrown, passedCount, { tx: this.#tree.tree.tx, from: 0, to: 2 * passedCount, lookUp });
    }
  }

  *ownedIds(owner: number, first: StreamId): Generator<StreamId> {
    const prefix = this.#prefixOf(OWNED, owner);
    for (const { key } of this.#tree.walk(prefix, withId(prefix, first))) yield idOf(key);
  }

  /** Creates or updates a pending entry. `before` must be the result of `findPending(id)`. */
  putPending({ id, owner, deliveredMs, deliveryCount }: Pending, before: Pending | undefined): void {
    const tree = this.#tree;
    const value = withNumber(owner, 16);
    value.writeBigInt64BE(BigInt.asIntN(64, deliveryCount), writeU64(value, value.length - 16, deliveredMs));
    tree.put(withId(this.#pendingPrefix, id), value);
    if (before?.owner === owner) return;
    if (before !== undefined) tree.delete(withId(this.#prefixOf(OWNED, before.owner), id));
    tree.put(withId(this.#prefixOf(OWNED, owner), id), NOTHING);
  }

  deletePending({ id, owner }: Pending): void {
    this.#tree.delete(withId(this.#pendingPrefix, id));
    this.#tree.delete(withId(this.#prefixOf(OWNED, owner), id));
  }

  #prefix(kind: number): Buffer {
    const prefix = withNumber(this.#number, 1);
    prefix[prefix.length - 1] = kind;
    return prefix;
  }

  #prefixOf(kind: number, consumer: number): Buffer {
    const prefix = withNumber(this.#number, 1 + varintSize(consumer));
    const at = varintSize(this.#number);
    prefix[at] = kind;
    writeVarint(prefix, at + 1, consumer);
    return prefix;
  }
}

/** Returns a buffer that holds `number` as a varint, followed by `roomBytes` for the caller to fill. */
function withNumber(number: number, roomBytes: number): Buffer {
  const bytes = Buffer.allocUnsafe(varintSize(number) + roomBytes);
  writeVarint(bytes, 0, number);
  return bytes;
}

function withName(prefix: Buffer, name: Buffer): Buffer {
  const key = Buffer.allocUnsafe(prefix.length + name.length);
  copyRange(name, 0, name.length, key, copyRange(prefix, 0, prefix.length, key, 0));
  return key;
}

function withId(prefix: Buffer, id: StreamId): Buffer {
  const key = Buffer.allocUnsafe(prefix.length + ID_BYTES);
  writeId(key, copyRange(prefix, 0, prefix.length, key, 0), id);
  return key;
}

function bytesOf({ buf, start, end }: View, skippedBytes: number): Buffer {
  return buf.subarray(start + skippedBytes, end);
}

function idOf(key: View): StreamId {
  return readId(key.buf, key.end - ID_BYTES);
}

function decodeConsumer(name: Buffer, { buf, start, end }: View): Consumer {
  const number = readVarint(buf, start);
  const at = start + varintSize(number);
  const seenMs = readU64(buf, at);
  if (at + 8 === end) return { name, number, seenMs, triedMs: seenMs, activeMs: seenMs };
  return { name, number, seenMs, triedMs: readU64(buf, at + 8), activeMs: readU64(buf, at + 16) - 1 };
}

function decodePending(id: StreamId, { buf, start, end }: View): Pending {
  return {
    id,
    owner: readVarint(buf, start),
    deliveredMs: readU64(buf, end - 16),
    deliveryCount: buf.readBigInt64BE(end - 8),
  };
}
