/**
 * The tree of a large hash or set, and the by-member tree of a large sorted set. Each key is the element's hash followed by the
 * element (docs/formats/keys.md). A hash value can therefore serve as a scan cursor, and two trees can be merged in order.
 * `element` and `value` are valid until the next call.
 */

import { assert, present } from "../../base/assert.ts";
import { copyRange, readU32, writeU32 } from "../../base/bytes/bytes.ts";
import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import { isPauseDue, isPauseDueAfterCopy, type Steps } from "../../base/steps.ts";
import { type Transaction, View } from "../../engine/transaction.ts";
import { BufferedCursor } from "../../engine/trees/buffered-cursor.ts";
import { BufferedTree } from "../../engine/trees/buffered-tree.ts";
import { LEAF_MAX_BYTES } from "../../engine/trees/page.ts";
import { TreeAppender } from "../../engine/trees/tree-appender.ts";
import { forEachAhead } from "../lookahead.ts";
import { ByteRange } from "./collection.ts";
import type { HashOrder, IndexedElements } from "./hash-order.ts";
import { HASH_BYTES, type HashedKeys } from "./hashed-keys.ts";
import { TreeKey } from "./tree-key.ts";

/** The overhead of a short element in a leaf: one entry in the page's slot array, and two lengths. */
const ELEMENT_OVERHEAD_BYTES = 8;
const HASH_LIMIT = 2 ** 32;
const NO_KEY: HashKey = { k0: 0, k1: 0 };

/** Elements, each with its value. */
export interface ValuedElements extends IndexedElements {
  /** The value of the current element, which `stand(index)` selects. It is valid until the next `stand`. */
  readonly value: ByteRange;
}

/** A predicate on the element `buf[start, end)`. The element's value begins at `buf[end]`. */
type ElementFilter = (buf: Buffer, start: number, end: number) => boolean;

export class HashedTree {
  readonly element: ByteRange = new ByteRange();
  readonly value: View = new View();
  #tree = new BufferedTree();
  #appender: TreeAppender | undefined;
  readonly #cursor = new BufferedCursor();
  readonly #key = new TreeKey();
  #hashKey: HashKey = NO_KEY;
  /** The state for `next`. 0: at the end. 1: the cursor is already on the next element. 2: the cursor must advance first. */
  #step = 0;

  /** Creates an empty tree. @param mayBuffer whether writes may create write buffers, see BufferedTree. */
  create(tx: Transaction, mayBuffer = false): void {
    this.#tree.mayBuffer = mayBuffer;
    this.#hashKey = tx.hashKey;
    this.#tree.create(tx);
  }

  /** Creates an empty tree for bulk loading. Until `finishAppending`, the only allowed operation is `append`. */
  createToAppend(tx: Transaction, mayBuffer = false): void {
    this.create(tx, mayBuffer);
    this.#appender = new TreeAppender(this.#tree);
  }

  /** Adds an element that sorts after all others by (hash, element). */
  append(hash: number, element: ByteRange, value: ByteRange): void {
    const appender = present(this.#appender, "a tree that is being appended to");
    const at = appender.begin(HASH_BYTES + element.end - element.start, value.end - value.start);
    const { target } = appender;
    const valueAt = copyRange(element.buf, element.start, element.end, target, writeU32(target, at, hash));
    copyRange(value.buf, value.start, value.end, target, valueAt);
    appender.end();
  }

  finishAppending(): void {
    this.#appender?.finish();
    this.#appender = undefined;
  }

  /** Makes a new tree of these elements. */
  *createFilled(tx: Transaction, elements: ValuedElements, { indexes, hashes }: HashOrder): Steps {
    const { element, value } = elements;
    this.createToAppend(tx);
    for (let i = 0; i < indexes.length; i++) {
      const index = indexes[i] as number;
      elements.stand(index);
      this.append(hashes[index] as number, element, value);
      if (isPauseDueAfterCopy(element.end - element.start + value.end - value.start)) yield;
    }
    this.finishAppending();
  }

  /** Replaces the tree by a new one with the elements for which `isKept` is true. */
  *rebuildWith(isKept: ElementFilter): Steps {
    const rebuilt = new BufferedTree();
    rebuilt.create(this.#tree.tx);
    const appender = new TreeAppender(rebuilt);
    const cursor = this.#cursor;
    const { key, value } = cursor;
    const copySome = (): boolean => {
      for (let sizeBytes = 0; sizeBytes < LEAF_MAX_BYTES;) {
        sizeBytes += ELEMENT_OVERHEAD_BYTES + value.end - key.start;
        if (isKept(key.buf, key.start + HASH_BYTES, key.end)) {
          const at = appender.begin(key.end - key.start, value.end - value.start);
          copyRange(key.buf, key.start, value.end, appender.target, at);
          appender.end();
        }
        if (!cursor.next()) return false;
      }
      return true;
    };
    for (let isThere = cursor.seekRank(this.#tree, 0); isThere; isThere = copySome()) {
      if (isPauseDue(2 * Math.max(LEAF_MAX_BYTES, value.end - key.start))) yield;
    }
    appender.finish();
    this.#tree.discard();
    this.#tree = rebuilt;
  }

  /** Opens the tree whose descriptor lies at `buf[at]`. */
  open(tx: Transaction, buf: Buffer, at: number): void {
    this.#hashKey = tx.hashKey;
    this.#tree.mayBuffer = false;
    this.#tree.open(tx, buf, at);
  }

  /** Enables write buffers (see BufferedTree) for this tree. The next `open` disables them again. */
  allowBuffers(): void {
    this.#tree.mayBuffer = true;
  }

  /** Writes the tree's descriptor, DESCRIPTOR_BYTES long, at `buf[at]`. */
  describe(buf: Buffer, at: number): void {
    this.#tree.writeDescriptor(buf, at);
  }

  discard(): void {
    this.#tree.discard();
  }

  count(): number {
    return this.#tree.count;
  }

  /** Returns the size of the content of the tree's leaves and write buffers. */
  sizeBytes(): number {
    return this.#tree.sizeBytes;
  }

  /** Points `value` at an element's value. Returns false if the element is missing. */
  find(element: Buffer, start: number, end: number): boolean {
    const key = this.#makeKey(element, start, end);
    return this.#tree.get(key.buf, 0, key.end, this.value);
  }

  /**
   * Overwrites the value that `find` has just found with `value[start, end)`.
   * The new value must have the same length, and the tree must not have changed since `find`.
   */
  replaceFound(value: Buffer, start: number, end: number): void {
    assert(this.#tree.replaceFound(value, start, end), "a value is replaced by one of its length");
  }

  /** Speeds up a series of insertions (`KeyedTree.beginRun`). Until `describe`, the caller may only add elements. */
  beginRun(): void {
    this.#tree.beginRun();
  }

  /** Sets an element's value. Returns whether the element is new. */
  put(element: Buffer, start: number, end: number, value: Buffer, valueStart: number, valueEnd: number): boolean {
    const key = this.#makeKey(element, start, end);
    return this.#tree.put(key.buf, 0, key.end, value, valueStart, valueEnd);
  }

  /** Adds an element without a value, and returns whether it is new. See `KeyedTree.add`. */
  add(element: Buffer, start: number, end: number): boolean {
    const key = this.#makeKey(element, start, end);
    return this.#tree.add(key.buf, 0, key.end);
  }

  /** Removes an element. Returns false if it is missing. */
  remove(element: Buffer, start: number, end: number): boolean {
    const key = this.#makeKey(element, start, end);
    return this.#tree.delete(key.buf, 0, key.end);
  }

  /** Removes the elements in `keys`. It sorts them, so that each leaf and its parents change once. */
  *removeAll(keys: HashedKeys): Steps {
    yield* keys.sort();
    const tree = this.#tree;
    const lookUp = (index: number) => tree.missAlso(keys.buf, keys.startOf(index), keys.endOf(index));
    const readsEach = Math.min(1, (1 + tree.sizeBytes / LEAF_MAX_BYTES) / keys.count);
    let next = 0;
    yield* forEachAhead({ tx: tree.tx, from: 0, to: keys.count, readsEach, lookUp }, (index) => {
      if (index === next) next = tree.deleteFrom(keys, index);
      return keys.endOf(index) - keys.startOf(index);
    });
  }

  /**
   * After a cache miss (MISS), also requests a page that this element needs,
   * so that several pages load together. See `KeyedTree.missAlso`.
   */
  missAlso(element: Buffer, start: number, end: number): boolean {
    const key = this.#makeKey(element, start, end);
    return this.#tree.missAlso(key.buf, 0, key.end);
  }

  /** See `BufferedTree.readForMerge`. */
  readForMerge(element: Buffer, start: number, end: number): void {
    const key = this.#makeKey(element, start, end);
    this.#tree.readForMerge(key.buf, 0, key.end);
  }

  removeAt(index: number): void {
    if (!this.#tree.mayHaveBuffers) this.#tree.removeRange(index, index + 1);
    else {
      assert(this.#cursor.seekRank(this.#tree, index), "an element that is removed exists");
      const { buf, start, end } = this.#cursor.key;
      this.remove(buf, start + HASH_BYTES, end);
    }
  }

  /** Positions the cursor so that `next` moves to the element at `index`. */
  seek(index: number): void {
    this.#step = this.#cursor.seekRank(this.#tree, index) ? 1 : 0;
  }

  /** Positions the cursor before the first element whose hash is at least `hash`. */
  seekHash(hash: number): void {
    if (hash >= HASH_LIMIT) {
      this.#step = 0;
      return;
    }
    const key = this.#key;
    key.reserve(HASH_BYTES);
    writeU32(key.buf, 0, hash);
    this.#step = this.#cursor.seekKey(this.#tree, key.buf, 0, HASH_BYTES) ? 1 : 0;
  }

  /** Moves to the next element. Returns false at the end. */
  next(): boolean {
    if (this.#step === 0) return false;
    if (this.#step === 2 && !this.#cursor.next()) {
      this.#step = 0;
      return false;
    }
    this.#step = 2;
    const { key, value } = this.#cursor;
    this.element.set(key.buf, key.start + HASH_BYTES, key.end);
    this.value.buf = value.buf;
    this.value.start = value.start;
    this.value.end = value.end;
    return true;
  }

  /** Returns the hash of the current element. */
  hash(): number {
    return readU32(this.#cursor.key.buf, this.#cursor.key.start);
  }

  #makeKey(element: Buffer, start: number, end: number): TreeKey {
    const key = this.#key;
    key.reserve(HASH_BYTES + end - start);
    writeU32(key.buf, 0, hash32(this.#hashKey, element, start, end));
    copyRange(element, start, end, key.buf, HASH_BYTES);
    return key;
  }
}
