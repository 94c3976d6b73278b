/**
 * The field expiries of a large hash. They are kept in a separate tree, so that setting the first expiry rewrites no other field.
 * Each expiry is stored under two keys (docs/formats/keys.md):
 *
 *   00, time u48, hash u32, field → nothing      to count and list the fields that expire before a given time
 *   01, hash u32, field           → time u48     to look up a field's expiry
 *
 * Example: the field `a` with the hash 0x9d3c01f2, expiring at 258 ms → `00 000000000102 9d3c01f2 61` and `01 9d3c01f2 61`.
 * Fields with equal expiries sort as they do in the main tree, so removing a batch of them touches few pages there.
 */

import { assert } from "../../base/assert.ts";
import { copyRange, readU48, writeU32, writeU48 } from "../../base/bytes/bytes.ts";
import { hash32 } from "../../base/bytes/hash.ts";
import { FIELD_EXPIRY_BYTES } from "../../engine/format/record-format.ts";
import { type Transaction, View } from "../../engine/transaction.ts";
import { TreeCursor } from "../../engine/trees/cursor.ts";
import { KeyedTree } from "../../engine/trees/keyed-tree.ts";
import { LeafSweep } from "../../engine/trees/leaf-sweep.ts";
import { MAX_FIELD_EXPIRY_MS } from "../../meta/field-expiry.ts";
import { TreeKey } from "./tree-key.ts";

const BY_TIME = 0;
const BY_FIELD = 1;
/**
 * Each field has two keys in the tree: `BY_TIME · time · hash · field` and `BY_FIELD · hash · field`.
 * Both are built in one buffer. The second key starts at this offset, where its tag overwrites the last byte of the time.
 */
const BY_FIELD_START = FIELD_EXPIRY_BYTES;
const HASH_START = 1 + FIELD_EXPIRY_BYTES;
const FIELD_START = HASH_START + 4;

/** Bytes that lie in `buf[start, end)`. */
export type Span = Readonly<Pick<View, "buf" | "start" | "end">>;

export class FieldExpiryTree {
  readonly #tree = new KeyedTree();
  readonly #cursor = new TreeCursor();
  readonly #key = new TreeKey();
  readonly #found = new View();
  readonly #time = Buffer.alloc(FIELD_EXPIRY_BYTES);
  readonly #sweep = new LeafSweep<TreeKey>(this.#tree, ({ buf, end }, pageCount) =>
    new TreeCursor().missFromKey(this.#tree, buf.subarray(BY_FIELD_START, end), pageCount),
  );

  create(tx: Transaction): void {
    this.#tree.create(tx);
  }

  /** Opens the tree whose descriptor lies at `buf[at]`. */
  open(tx: Transaction, buf: Buffer, at: number): void {
    this.#tree.open(tx, buf, at);
    this.restartWalk();
  }

  describe(buf: Buffer, at: number): void {
    this.#tree.writeDescriptor(buf, at);
  }

  discard(): void {
    this.#tree.discard();
  }

  /** Returns the number of fields that have an expiry. */
  count(): number {
    return this.#tree.count / 2;
  }

  /** Returns a field's expiry, or 0. */
  get(field: Span): number {
    const key = this.#key;
    const found = this.#found;
    key.reserve(FIELD_START + field.end - field.start);
    writeU32(key.buf, HASH_START, hash32(this.#tree.tx.hashKey, field.buf, field.start, field.end));
    copyRange(field.buf, field.start, field.end, key.buf, FIELD_START);
    key.buf[BY_FIELD_START] = BY_FIELD;
    return this.#tree.get(key.buf, BY_FIELD_START, key.end, found) ? readU48(found.buf, found.start) : 0;
  }

  /** Like `get`, for a walk over the hash. The expiries have the order of the hash's fields, so this method reads ahead. */
  getInWalk(field: Span): number {
    try {
      const expireAtMs = this.get(field);
      this.#sweep.enter(this.#tree.foundLeaf, this.#key);
      return expireAtMs;
    } catch (thrown) {
      throw this.#sweep.missAhead(thrown, this.#key);
    }
  }

  restartWalk(): void {
    this.#sweep.restart();
  }

  /** Sets a field's expiry, or removes it if `expireAtMs` is 0. Returns the previous expiry. */
  set(field: Span, expireAtMs: number): number {
    const oldMs = this.get(field);
    if (oldMs === expireAtMs) return oldMs;
    const tree = this.#tree;
    const { buf, end } = this.#key;
    writeU48(this.#time, 0, expireAtMs);
    if (expireAtMs === 0) tree.delete(buf, BY_FIELD_START, end);
    else if (oldMs === 0) tree.put(buf, BY_FIELD_START, end, this.#time, 0, FIELD_EXPIRY_BYTES);
    else tree.replaceFound(this.#time, 0, FIELD_EXPIRY_BYTES);
    if (oldMs !== 0) assert(tree.delete(this.#keyByTime(oldMs), 0, end), "an expiry is listed by its time");
    if (expireAtMs !== 0) tree.put(this.#keyByTime(expireAtMs), 0, end, this.#time, 0, 0);
    return oldMs;
  }

  /** Reads the pages that removing a field's expiry would change. */
  readToChange(field: Span): void {
    const oldMs = this.get(field);
    if (oldMs !== 0) this.#tree.has(this.#keyByTime(oldMs), 0, this.#key.end);
  }

  /** Returns the number of fields that expire at or before `timeMs`. */
  countUpTo(timeMs: number): number {
    return timeMs >= MAX_FIELD_EXPIRY_MS
      ? this.count()
      : this.#tree.countBelow(this.#keyByTime(timeMs + 1), 0, HASH_START);
  }

  /** Returns the expiry at position `rank` in time order, or 0 if `rank` is out of range. */
  timeAt(rank: number): number {
    const { key } = this.#cursor;
    return rank < this.count() && this.#cursor.seekRank(this.#tree, rank) ? readU48(key.buf, key.start + 1) : 0;
  }

  /**
   * Yields the names of the fields that expire at or before `timeMs`, earliest first.
   * Each name is valid until the next is yielded.
   */
  *namesUpTo(timeMs: number): Generator<Buffer, void> {
    const cursor = this.#cursor;
    const { key } = cursor;
    for (let isThere = cursor.seekRank(this.#tree, 0); isThere; isThere = cursor.next()) {
      if (key.buf[key.start] !== BY_TIME || readU48(key.buf, key.start + 1) > timeMs) return;
      yield key.buf.subarray(key.start + FIELD_START, key.end);
    }
  }

  /** Builds the key `BY_TIME · timeMs · hash · field` in the shared key buffer, for the field that was last passed to `get`. */
  #keyByTime(timeMs: number): Buffer {
    const { buf } = this.#key;
    buf[0] = BY_TIME;
    writeU48(buf, 1, timeMs);
    return buf;
  }
}
