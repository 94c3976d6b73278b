/**
 * What hashes and sets share: elements that are found by their bytes, inline or in one tree ordered by (hash of the
 * element, element). The subclasses add how an element is put in, and what `next` shows of it.
 */

import type { Steps } from "../../base/steps.ts";
import type { RecordType } from "../../engine/format/record-format.ts";
import { ByteRange, Collection } from "./collection.ts";
import type { HashOrder } from "./hash-order.ts";
import { HashedTree, type ValuedElements } from "./hashed-tree.ts";
import type { InlineEntries } from "./inline-entries.ts";

export abstract class KeyedCollection<Inline extends InlineEntries> extends Collection {
  /** The field or member that `next` stands on. It is valid until the next call. */
  readonly element: ByteRange = new ByteRange();
  protected readonly inline: Inline;
  #madeTree: HashedTree | undefined;

  constructor(type: RecordType, inline: Inline) {
    super(type, inline);
    this.inline = inline;
  }

  /** Made on first use. A handle takes kilobytes, and a union may open thousands of small sets. */
  protected get tree(): HashedTree {
    this.#madeTree ??= new HashedTree();
    return this.#madeTree;
  }

  /** Stands on the next element; false at the end. */
  abstract next(): boolean;

  count(): number {
    return this.isTree ? this.tree.count() : this.inline.count;
  }

  override allowBuffers(): void {
    super.allowBuffers();
    if (this.isTree) this.tree.allowBuffers();
  }

  /** Takes elements that are too many for the inline form as those of a value that `openEmpty` has opened. */
  *fillTree(elements: ValuedElements, order: HashOrder): Steps {
    this.isChanged = true;
    this.isTree = true;
    yield* this.tree.createFilled(this.tx, elements, order);
  }

  /** Elements are added from here to `close`, and nothing else is done. See `KeyedTree.beginRun`. */
  beginRun(): void {
    if (this.isTree) this.tree.beginRun();
  }

  /** Removes an element. False where it is not there. */
  remove(element: Buffer, start: number, end: number): boolean {
    if (this.isTree) {
      if (!this.tree.remove(element, start, end)) return false;
    } else {
      if (!this.inline.find(element, start, end)) return false;
      this.inline.remove();
    }
    this.isChanged = true;
    return true;
  }

  /** After a MISS: has the next uncached page of this element read with it. */
  readonly missAlso = (element: Buffer, start: number, end: number): void => {
    if (this.isTree) this.tree.missAlso(element, start, end);
  };

  /** Stands before the element of a position. */
  seek(index: number): void {
    if (this.isTree) this.tree.seek(index);
    else this.inline.seek(index);
  }

  /** For scans: stands before the first element with at least this hash; before all of an inline one. */
  seekHash(hash: number): void {
    if (this.isTree) this.tree.seekHash(hash);
    else this.inline.rewind();
  }

  nextByHash(): boolean {
    return this.next();
  }

  /** In a tree: the hash of the current element. */
  hash(): number {
    return this.tree.hash();
  }

  protected attachTrees(buf: Buffer, start: number): void {
    this.tree.open(this.tx, buf, start);
  }

  protected describeTrees(buf: Buffer, start: number): void {
    this.tree.describe(buf, start);
  }
}
