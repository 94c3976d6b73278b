/**
 * A list of byte strings, indexed from 0 and stored inline or in a tree.
 * A read sets `element`, which is valid until the next call. Bytes passed to a write must not point into the list itself.
 */

import { present } from "../../base/assert.ts";
import { type BufferRange, compareRanges } from "../../base/bytes/bytes.ts";
import type { Steps } from "../../base/steps.ts";
import { RECORD_LIST } from "../../engine/format/record-format.ts";
import { View } from "../../engine/transaction.ts";
import { TreeCursor } from "../../engine/trees/cursor.ts";
import { type ListSearch, ListTree } from "../../engine/trees/list-tree.ts";
import { TreeAppender } from "../../engine/trees/tree-appender.ts";
import { Collection } from "./collection.ts";
import { InlineList } from "./list-inline.ts";

export class List extends Collection {
  readonly element: View = new View();
  readonly #inline: InlineList;
  readonly #tree = new ListTree();
  readonly #cursor = new TreeCursor();
  #position = 0;
  #appender: TreeAppender | undefined;

  constructor() {
    const inline = new InlineList();
    super(RECORD_LIST, inline);
    this.#inline = inline;
  }

  count(): number {
    return this.isTree ? this.#tree.count : this.#inline.count;
  }

  /** Points `element` at the element at `position`, which must exist. */
  get(position: number): void {
    if (this.isTree) {
      this.#tree.get(position, this.element);
      return;
    }
    this.#inline.at(position);
    this.#showInline();
  }

  /** Like `get`, but also starts an iteration that `move` continues. */
  standOn(position: number): void {
    this.#position = position;
    if (!this.isTree) this.get(position);
    else if (this.#cursor.seekRank(this.#tree, position)) this.#showCursor();
  }

  /** Moves to the next or previous element, which must exist. Call `standOn` first. */
  move(isBackward: boolean): void {
    this.#position += isBackward ? -1 : 1;
    if (this.isTree) {
      if (isBackward ? this.#cursor.previous() : this.#cursor.next()) this.#showCursor();
    } else if (isBackward) this.get(this.#position);
    else if (this.#inline.next()) this.#showInline();
  }

  /** Calls `visit` for each element from `position` to the tail, with `element` set, until `visit` returns false. */
  visitForward(position: number, visit: (position: number) => boolean): void {
    if (position >= this.count()) return;
    let at = position;
    if (this.isTree) {
      for (let more = this.#cursor.seekRank(this.#tree, at); more; more = this.#cursor.next()) {
        this.#showCursor();
        if (!visit(at++)) return;
      }
      return;
    }
    this.#inline.at(position);
    do {
      this.#showInline();
      if (!visit(at++)) return;
    } while (this.#inline.next());
  }

  /** Like `visitForward`, but goes from `position` towards the head. */
  visitBackward(position: number, visit: (position: number) => boolean): void {
    if (!this.isTree) {
      for (let at = position; at >= 0; at--) {
        this.get(at);
        if (!visit(at)) break;
      }
      return;
    }
    let at = position;
    for (let more = this.#cursor.seekRank(this.#tree, at); more; more = this.#cursor.previous()) {
      this.#showCursor();
      if (!visit(at--)) return;
    }
  }

  /** Calls `visit` with the position of each matching element, until `visit` returns false. */
  *findEqual(search: ListSearch, visit: (position: number) => boolean): Steps {
    if (this.isTree) return yield* this.#tree.findMatching(search, visit);
    let comparedCount = 0;
    const compare = (position: number) =>
      (!this.#isEqual(search) || visit(position)) && ++comparedCount < search.maxCompared;
    if (!search.isFromEnd) this.visitForward(0, compare);
    else if (this.exists()) this.visitBackward(this.count() - 1, compare);
  }

  /** Whether the current element equals `wanted`. */
  #isEqual(wanted: BufferRange): boolean {
    const { buf, start, end } = this.element;
    return (
      end - start === wanted.end - wanted.start &&
      compareRanges(buf, start, end, wanted.buf, wanted.start, wanted.end) === 0
    );
  }

  /** Inserts `buf[start, end)` at `position`. A position equal to the count appends. */
  insert(position: number, buf: Buffer, start: number, end: number): void {
    this.isChanged = true;
    if (!this.isTree) {
      if (this.#inline.insert(position, buf, start, end)) return;
      this.#becomeTree();
    }
    this.#tree.insert(position, buf, start, end);
  }

  /** Appends `buf[start, end)` to a list opened with `openEmpty`. Call `finishAppending` after the last element. */
  append(buf: Buffer, start: number, end: number): void {
    this.isChanged = true;
    if (!this.isTree) {
      if (this.#inline.insert(this.#inline.count, buf, start, end)) return;
      this.#startTree();
    }
    const appender = present(this.#appender, "a list that is being appended to");
    appender.element.setValue(buf, start, end);
    appender.add();
  }

  finishAppending(): void {
    if (this.isTree) this.#appender?.finish();
    this.#appender = undefined;
  }

  /** Replaces the element at `position` with `buf[start, end)`. */
  set(position: number, buf: Buffer, start: number, end: number): void {
    this.isChanged = true;
    if (!this.isTree) {
      if (this.#inline.set(position, buf, start, end)) return;
      this.#becomeTree();
    }
    this.#tree.set(position, buf, start, end);
  }

  /** Removes the elements at [from, to). */
  removeRange(from: number, to: number): void {
    if (from >= to) return;
    this.isChanged = true;
    if (from === 0 && to === this.count()) this.delete();
    else if (!this.isTree) this.#inline.removeRange(from, to);
    else if (to - from === 1) this.#tree.remove(from);
    else this.#tree.removeRange(from, to);
  }

  /** Removes up to `limit` elements that equal `wanted`, starting at the head or the tail. Returns how many it removed. */
  *removeEqual(wanted: BufferRange, limit: number, isFromEnd: boolean): Steps<number> {
    const removed = this.isTree
      ? yield* this.#tree.removeMatching({ ...wanted, limit, isFromEnd })
      : this.#removeInline(wanted, limit, isFromEnd);
    if (removed > 0) this.isChanged = true;
    return removed;
  }

  protected override attachTrees(buf: Buffer, start: number): void {
    this.#tree.open(this.tx, buf, start);
  }

  protected override describeTrees(buf: Buffer, start: number): void {
    this.#tree.writeDescriptor(buf, start);
  }

  protected override copyToInline(): void {
    const { element } = this;
    this.visitForward(0, (position) => this.#inline.insert(position, element.buf, element.start, element.end));
  }

  #removeInline(wanted: BufferRange, limit: number, isFromEnd: boolean): number {
    const found: number[] = [];
    const collect = (position: number): boolean => {
      if (this.#isEqual(wanted)) found.push(position);
      return found.length < limit;
    };
    if (isFromEnd) this.visitBackward(this.count() - 1, collect);
    else this.visitForward(0, collect);
    // Remove the highest position first, so that the remaining positions stay valid.
    if (!isFromEnd) found.reverse();
    for (const position of found) this.#inline.removeRange(position, position + 1);
    return found.length;
  }

  #becomeTree(): void {
    this.#startTree();
    this.finishAppending();
  }

  #startTree(): void {
    const inline = this.#inline;
    this.#tree.create(this.tx);
    this.#appender = new TreeAppender(this.#tree);
    this.isTree = true;
    for (inline.rewind(); inline.next();) this.append(inline.buf, inline.nameStart, inline.nameEnd);
  }

  #showInline(): void {
    const { element } = this;
    element.buf = this.#inline.buf;
    element.start = this.#inline.nameStart;
    element.end = this.#inline.nameEnd;
  }

  #showCursor(): void {
    const { element } = this;
    const { value } = this.#cursor;
    element.buf = value.buf;
    element.start = value.start;
    element.end = value.end;
  }
}
