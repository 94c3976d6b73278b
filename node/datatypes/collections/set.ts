/**
 * A set, inline or as a tree, in both forms by (hash of the member, member): a position means the same member on
 * every replica, and what several sets have in common can be found by merging them.
 * Reads stand on a member: `element` is valid until the next call.
 */

import { RECORD_SET } from "../../engine/format/record-format.ts";
import { KeyedCollection } from "./keyed-collection.ts";
import { InlineSet } from "./set-inline.ts";

const NO_VALUE = Buffer.alloc(0);

export class RedisSet extends KeyedCollection<InlineSet> {
  constructor() {
    super(RECORD_SET, new InlineSet());
  }

  has(member: Buffer, start: number, end: number): boolean {
    return this.isTree ? this.tree.find(member, start, end) : this.inline.find(member, start, end);
  }

  /** Adds a member. False where it is there already. */
  add(member: Buffer, start: number, end: number): boolean {
    if (!this.isTree) {
      if (this.inline.find(member, start, end)) return false;
      this.isChanged = true;
      if (this.inline.insert(this.tx.hashKey, member, start, end)) return true;
      this.#becomeTree();
    }
    // Looked for first: a put of what is there would write its page, and the command a log entry, for nothing.
    if (this.tree.find(member, start, end)) return false;
    this.tree.put(member, start, end, NO_VALUE, 0, 0);
    this.isChanged = true;
    return true;
  }

  /** Adds a member that comes behind all others by (hash, member): for results of merges, which come in this order. */
  append(member: Buffer, start: number, end: number): void {
    this.isChanged = true;
    if (!this.isTree) {
      if (this.inline.append(member, start, end)) return;
      this.#becomeTree();
    }
    this.tree.put(member, start, end, NO_VALUE, 0, 0);
  }

  /** Removes the member of a position below `count`. */
  removeAt(index: number): void {
    this.isChanged = true;
    if (this.isTree) {
      this.tree.removeAt(index);
      return;
    }
    this.inline.at(index);
    this.inline.remove();
  }

  /** Stands on the next member; false at the end. */
  next(): boolean {
    if (this.isTree) {
      const tree = this.tree;
      if (!tree.next()) return false;
      this.element.set(tree.element.buf, tree.element.start, tree.element.end);
      return true;
    }
    const inline = this.inline;
    if (!inline.next()) return false;
    this.element.set(inline.buf, inline.memberStart, inline.memberEnd);
    return true;
  }

  #becomeTree(): void {
    const inline = this.inline;
    this.tree.create(this.tx);
    inline.rewind();
    while (inline.next()) this.tree.put(inline.buf, inline.memberStart, inline.memberEnd, NO_VALUE, 0, 0);
    this.isTree = true;
  }
}
