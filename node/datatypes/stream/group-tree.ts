/**
 * The one tree that holds all groups of a stream, with their consumers and pending entries. It exists while there is a group.
 * Related keys share a prefix, so they can be counted by subtracting two ranks, and removed as one range.
 * consumer-group.ts describes the keys.
 */

import { compareRanges } from "../../base/bytes/bytes.ts";
import { type Transaction, View } from "../../engine/transaction.ts";
import { TreeCursor } from "../../engine/trees/cursor.ts";
import { KeyedTree } from "../../engine/trees/keyed-tree.ts";

export class GroupTree {
  readonly tree = new KeyedTree();
  exists = false;
  /** Whether anything was written since the stream was opened or saved. */
  isEdited = false;
  /** The number that the next group or consumer gets. */
  nextNumber = 1;
  readonly #found = new View();

  /** Makes the tree if there is none yet. */
  ensure(tx: Transaction): void {
    if (!this.exists) this.tree.create(tx);
    this.exists = true;
  }

  discard(): void {
    this.tree.discard();
    this.exists = false;
    this.isEdited = true;
  }

  /** Returns the value of a key, or undefined. The View is valid until the next call. */
  get(key: Buffer): View | undefined {
    return this.exists && this.tree.get(key, 0, key.length, this.#found) ? this.#found : undefined;
  }

  put(key: Buffer, value: Buffer): void {
    this.tree.put(key, 0, key.length, value, 0, value.length);
    this.isEdited = true;
  }

  delete(key: Buffer): void {
    if (this.tree.delete(key, 0, key.length)) this.isEdited = true;
  }

  countWith(prefix: Buffer): number {
    return this.exists ? this.#rankBehind(prefix) - this.#rankOf(prefix) : 0;
  }

  removeWith(prefix: Buffer): void {
    this.tree.removeRange(this.#rankOf(prefix), this.#rankBehind(prefix));
    this.isEdited = true;
  }

  /** Returns a cursor at the last key that starts with `prefix`. Such a key must exist. */
  lastWith(prefix: Buffer): TreeCursor {
    const cursor = new TreeCursor();
    cursor.seekRank(this.tree, this.#rankBehind(prefix) - 1);
    return cursor;
  }

  /** Yields one reused cursor, positioned at each key with `prefix` from `first` on. The tree must not change meanwhile. */
  *walk(prefix: Buffer, first = prefix): Generator<TreeCursor> {
    if (!this.exists) return;
    const cursor = new TreeCursor();
    const { key } = cursor;
    for (let isThere = cursor.seekKey(this.tree, first, 0, first.length); isThere; isThere = cursor.next()) {
      const end = Math.min(key.end, key.start + prefix.length);
      if (compareRanges(key.buf, key.start, end, prefix, 0, prefix.length) !== 0) return;
      yield cursor;
    }
  }

  #rankOf(key: Buffer): number {
    return this.tree.countBelow(key, 0, key.length);
  }

  /**
   * Returns the position just after the last key that starts with `prefix`, by searching for the next higher prefix.
   * The increment cannot overflow: the last byte is a key's type tag or the end of a varint, and so is below 0x80.
   */
  #rankBehind(prefix: Buffer): number {
    const next = Buffer.from(prefix);
    next[next.length - 1] = (prefix.at(-1) as number) + 1;
    return this.#rankOf(next);
  }
}
