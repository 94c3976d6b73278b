/**
 * A set, stored inline or in a tree. Both forms are ordered by (hash of the member, member). So a position means the same member
 * on every replica, and sets can be intersected by merging. A read sets `element`, which is valid until the next call.
 */

import { hash32 } from "../../base/bytes/hash.ts";
import { RECORD_SET } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { ByteRange } from "./collection.ts";
import { KeyedCollection } from "./keyed-collection.ts";
import { InlineSet } from "./set-inline.ts";

const NO_VALUE = new ByteRange();

export class RedisSet extends KeyedCollection<InlineSet> {
  constructor() {
    super(RECORD_SET, new InlineSet());
  }

  has(member: Buffer, start: number, end: number): boolean {
    return this.isTree ? this.tree.find(member, start, end) : this.inline.find(member, start, end);
  }

  /** Adds a member. Returns false if it is already present. */
  add(member: Buffer, start: number, end: number): boolean {
    if (!this.isTree) {
      if (this.inline.find(member, start, end)) return false;
      this.isChanged = true;
      if (this.inline.insert(member, start, end)) return true;
      this.#startTree();
      this.finishAppending();
    }
    if (!this.tree.add(member, start, end)) return false;
    this.isChanged = true;
    return true;
  }

  /**
   * Appends a member to a set opened with `openEmpty`. Members must arrive in (hash, member) order, as a merge yields them.
   * Call `finishAppending` after the last member.
   */
  append(hash: number, member: ByteRange): void {
    this.isChanged = true;
    if (!this.isTree) {
      if (this.inline.append(member.buf, member.start, member.end)) return;
      this.#startTree();
    }
    this.tree.append(hash, member, NO_VALUE);
  }

  finishAppending(): void {
    if (this.isTree) this.tree.finishAppending();
  }

  /** Removes the member at position `index`, which must be less than `count()`. */
  removeAt(index: number): void {
    this.isChanged = true;
    if (this.isTree) {
      this.tree.removeAt(index);
      return;
    }
    this.inline.at(index);
    this.inline.remove();
  }

  /** Moves to the next member. Returns false at the end. */
  next(): boolean {
    if (this.isTree) {
      const tree = this.tree;
      if (!tree.next()) return false;
      this.element.set(tree.element.buf, tree.element.start, tree.element.end);
      return true;
    }
    const inline = this.inline;
    if (!inline.next()) return false;
    this.element.set(inline.buf, inline.nameStart, inline.nameEnd);
    return true;
  }

  protected override reset(tx: Transaction): void {
    super.reset(tx);
    this.inline.hashKey = tx.hashKey;
  }

  protected copyToInline(): void {
    const { element } = this;
    for (this.seek(0); this.next();) this.inline.append(element.buf, element.start, element.end);
  }

  /** Moves the inline members into a new tree, which stays open for appending. */
  #startTree(): void {
    const { element, tx } = this;
    this.tree.createToAppend(tx, this.mayBuffer);
    for (this.seek(0); this.next();) {
      this.tree.append(hash32(tx.hashKey, element.buf, element.start, element.end), element, NO_VALUE);
    }
    this.isTree = true;
  }
}
