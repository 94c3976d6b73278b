/**
 * The base class of hashes and sets, whose elements are looked up by name. They are stored inline, or in one tree ordered by
 * (hash of the element, element). The subclasses implement insertion and `next`.
 */

import type { Steps } from "../../base/steps.ts";
import type { RecordType } from "../../engine/format/record-format.ts";
import { ByteRange, Collection } from "./collection.ts";
import type { HashOrder } from "./hash-order.ts";
import { HashedTree, type ValuedElements } from "./hashed-tree.ts";
import type { InlineEntries } from "./inline-entries.ts";

export abstract class KeyedCollection<Inline extends InlineEntries> extends Collection {
  /** The current field or member, set by `next`. It is valid until the next call. */
  readonly element: ByteRange = new ByteRange();
  protected readonly inline: Inline;
  #madeTree: HashedTree | undefined;

  constructor(type: RecordType, inline: Inline) {
    super(type, inline);
    this.inline = inline;
  }

  /** The tree handle, created on first use. A handle takes kilobytes, and a union may open thousands of small sets. */
  protected get tree(): HashedTree {
    this.#madeTree ??= new HashedTree();
    return this.#madeTree;
  }

  /** Moves to the next element. Returns false at the end. */
  abstract next(): boolean;

  count(): number {
    return this.isTree ? this.tree.count() : this.inline.count;
  }

  override allowBuffers(): void {
    super.allowBuffers();
    if (this.isTree) this.tree.allowBuffers();
  }

  /** Stores `elements` as a new tree. Call it after `openEmpty`, and only if the elements do not fit the inline form. */
  *fillTree(elements: ValuedElements, order: HashOrder): Steps {
    this.isChanged = true;
    this.isTree = true;
    yield* this.tree.createFilled(this.tx, elements, order);
  }

  /** Speeds up a series of insertions into a tree (`KeyedTree.beginRun`). Until `close`, the caller may only add elements. */
  beginRun(): void {
    if (this.isTree) this.tree.beginRun();
  }

  /** Removes an element. Returns false if it is missing. */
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

  /** After a cache miss (MISS), also requests the next uncached page on the way to this element, so that the pages load together. */
  readonly missAlso = (element: Buffer, start: number, end: number): void => {
    if (this.isTree) this.tree.missAlso(element, start, end);
  };

  /** Positions the cursor so that `next` moves to the element at `index`. */
  seek(index: number): void {
    if (this.isTree) this.tree.seek(index);
    else this.inline.seek(index);
  }

  /** Positions a scan before the first element whose hash is at least `hash`. An inline collection always starts at its beginning. */
  seekHash(hash: number): void {
    if (this.isTree) this.tree.seekHash(hash);
    else this.inline.rewind();
  }

  nextByHash(): boolean {
    return this.next();
  }

  /** Returns the hash of the current element. Valid only in tree form. */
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
