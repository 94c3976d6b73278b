/**
 * BufferedTree: a KeyedTree whose keys begin with a four-byte hash, so consecutive writes nearly always hit different leaves.
 * To dirty fewer pages, a large tree puts a write buffer (buffer-page.ts) above each parent of leaves.
 * The buffer collects the writes to those leaves, and is merged into them when it is full. buffered-cursor.ts walks such a tree.
 *
 * Invariants (test/support/storage/tree-invariants.ts checks whole trees)
 * 1. The elements, their order and their ranks are the same as in a tree without buffers.
 * 2. A buffered key shares its hash with no other key in that buffer or its leaves.
 *    A write that would break this rule first merges the buffer.
 * 3. The leaves below a buffer get no new keys, so the buffer's Bloom filter stays valid. Deletions change the leaves directly.
 * 4. The counts and sizes in the pages above a buffer include its new keys and its `writtenBytes`.
 *    Those in the inner page below the buffer cover only the leaves.
 * 5. A write or deletion removes at most one buffer from the tree at a time, and merges it before returning.
 * 6. A merge adds exactly as many keys to the leaves as the buffer had marked as new.
 */

import { assert } from "../../base/assert.ts";
import { type PageNumber, type Transaction, View } from "../transaction.ts";
import { attachBuffer, DetachedBuffer, deservesBuffer, hasOutgrownLeaves, leavesOf } from "./buffer-life.ts";
import { BUFFER_NUMBERS, filterPageOf, innerPageOf, isAddedAt, isBuffer, pagesOfBuffer } from "./buffer-page.ts";
import { childPage, findChild, viewSeparator } from "./inner-page.ts";
import { KeyedTree } from "./keyed-tree.ts";
import { elementContentBytes, NewElement, prefixAt } from "./leaf-page.ts";
import { KEYED, LEAF_MAX_BYTES, slotCount } from "./page.ts";
import { readTogether } from "./tree-pages.ts";
import { WriteBuffer } from "./write-buffer.ts";

const HASH_BYTES = 4;

/**
 * The sizes at which a tree starts to use write buffers. They are part of the replay rule `writeBuffers`.
 * A smaller tree's leaves are mostly cached and dirty anyway, so writing to them directly is cheaper.
 */
export interface BufferThresholds {
  /** From this size on, a tree buffers inserts of new keys. */
  readonly insertBytes: number;
  /** From this size on, a tree buffers all writes. */
  readonly overwriteBytes: number;
}

const THRESHOLDS: BufferThresholds = { insertBytes: 4 * 2 ** 20, overwriteBytes: 16 * 2 ** 20 };
/**
 * A tree below `overwriteBytes` should not buffer overwrites, so an overwrite merges the write buffer and removes it.
 * It does so only if the buffer has fewer than this many elements, because merging fuller buffers early could stall a command.
 */
const FEW_ELEMENTS = 8;

export class BufferedTree extends KeyedTree {
  /** Whether writes may create write buffers. Existing buffers are always used. */
  mayBuffer = false;
  readonly #thresholds: BufferThresholds;
  readonly #buffer = new WriteBuffer(this);
  /** A buffer that was removed from the tree, and whose elements have yet to be merged into the leaves. */
  #detached: DetachedBuffer | undefined;
  /** Whether the last `get` or `delete` passed through a write buffer. */
  #hasMetBuffer = false;
  readonly #view = new View();

  constructor(thresholds: BufferThresholds = THRESHOLDS) {
    super();
    this.#thresholds = thresholds;
  }

  override create(tx: Transaction): void {
    this.#detached = undefined;
    super.create(tx);
  }

  override open(tx: Transaction, buf: Buffer, at: number): void {
    this.#detached = undefined;
    super.open(tx, buf, at);
  }

  override get(buf: Buffer, start: number, end: number, out: View): boolean {
    this.#hasMetBuffer = false;
    if (!this.mayHaveBuffers || this.height === 0) return super.get(buf, start, end, out);
    const { search } = this;
    search.begin(buf, start, end);
    const page = this.#readLevelOne();
    if (!isBuffer(page)) return this.getBelow(page, 1, out);
    this.#hasMetBuffer = true;
    const buffer = this.#openBuffer(page);
    if (!buffer.hasHash) {
      // The key is not in the write buffer, so search the leaves. Only write commands (`mayBuffer`) check the Bloom filter first.
      // Reads mostly ask for existing keys, so the filter would just cost them one more page.
      return (!this.mayBuffer || buffer.mayLeavesHave(search.prefix)) && this.getBelow(this.#readInner(), 1, out);
    }
    if (!buffer.readsKey(search)) return false;
    out.buf = buffer.value.buf;
    out.start = buffer.value.start;
    out.end = buffer.value.end;
    return true;
  }

  /**
   * Replaces the value that `get` has just found. The new value must have the same length, and the key's bytes that were passed
   * to `get` must be unchanged.
   */
  override replaceFound(value: Buffer, start: number, end: number): boolean {
    if (!this.#hasMetBuffer && !this.#buffersOverwrites) return super.replaceFound(value, start, end);
    return !this.put(this.search.buf, this.search.start, this.search.end, value, start, end);
  }

  override delete(buf: Buffer, start: number, end: number): boolean {
    this.#hasMetBuffer = false;
    const wasThere = super.delete(buf, start, end);
    if (this.#detached !== undefined) this.#merge(this.#detached);
    this.#detached = undefined;
    return wasThere;
  }

  override removeRange(from: number, to: number): void {
    assert(!this.mayHaveBuffers, "a tree with buffers deletes by key");
    super.removeRange(from, to);
  }

  /** In a probe, reads the pages that merging this key's write buffer needs, if a few more writes would fill that buffer. */
  readForMerge(buf: Buffer, start: number, end: number): void {
    if (!this.mayHaveBuffers || this.height === 0) return;
    this.search.begin(buf, start, end);
    const page = this.#readLevelOne();
    if (!isBuffer(page) || this.#openBuffer(page).hasRoom(LEAF_MAX_BYTES)) return;
    readTogether(this, [...pagesOfBuffer(page), ...leavesOf(this.#readInner())]);
  }

  protected override write(mayReplace: boolean): boolean {
    // Disable the shortcut of `beginRun`, which inserts straight into the previous leaf.
    // This write must descend from the root, because write buffers are attached during the descent.
    if (this.#buffersInserts) this.leaveLeaf();
    const isNew = super.write(mayReplace);
    return this.#detached === undefined ? isNew : this.#writeAfterMerge(this.#detached);
  }

  protected override putIn(page: View, level: number, edges: number): void {
    if (level === 1 && isBuffer(page)) this.#putInBuffer(this.#openBuffer(page));
    else if (level === 1 && this.#buffersInserts) this.#putAndAttach(page, edges);
    else super.putIn(page, level, edges);
  }

  protected override deleteIn(page: View, level: number): void {
    if (level !== 1 || !isBuffer(page)) {
      super.deleteIn(page, level);
      return;
    }
    this.#hasMetBuffer = true;
    const buffer = this.#openBuffer(page);
    if (buffer.hasHash) {
      if (!buffer.readsKey(this.search)) return;
      if (isAddedAt(buffer.page, buffer.index)) this.deltaCount = -1;
      buffer.remove();
      if (this.deltaCount !== 0) return;
    }
    const inner = this.#readInner();
    super.deleteIn(inner, 1);
    if (this.deltaCount !== 0 && hasOutgrownLeaves(buffer.page, inner)) this.#detach();
  }

  protected override mayBeAboveLeaf(): boolean {
    if (!this.#hasMetBuffer) return false;
    this.#buffer.find(this.search);
    return this.#buffer.hasHash;
  }

  protected override missBelow(page: View, level: number): boolean {
    if (!isBuffer(page)) return super.missBelow(page, level);
    const buffer = this.#openBuffer(page);
    if (buffer.hasHash) return this.isMissed(buffer.foundPage);
    const filter = this.mayBuffer ? filterPageOf(page) : 0;
    if (filter !== 0 && this.isMissed(filter)) return true;
    if (filter !== 0 && !buffer.mayLeavesHave(this.search.prefix)) return false;
    return this.isMissed(innerPageOf(page)) || super.missBelow(this.#readInner(), 1);
  }

  get #buffersInserts(): boolean {
    return this.mayBuffer && this.sizeBytes >= this.#thresholds.insertBytes && this.#detached === undefined;
  }

  get #buffersOverwrites(): boolean {
    return this.mayBuffer && this.sizeBytes >= this.#thresholds.overwriteBytes;
  }

  /** Returns the level-1 page on the path to the search key. It is a write buffer or an inner page. */
  #readLevelOne(): View {
    let page = this.read(this.root, this.height);
    for (let level = this.height; level > 1; level--) {
      page = this.read(childPage(page, findChild(page, this.search)), level - 1);
    }
    return page;
  }

  /** Opens the write buffer that was just read, and looks up the search key's hash in it. */
  #openBuffer(page: View): WriteBuffer {
    this.#buffer.open(this.numberOf(1), page);
    this.#buffer.find(this.search);
    return this.#buffer;
  }

  #readInner(): View {
    return this.read(innerPageOf(this.#buffer.page), 1);
  }

  #putAndAttach(inner: View, edges: number): void {
    const leafCount = slotCount(inner);
    super.putIn(inner, 1, edges);
    if (this.partCount > 0) return;
    const isWanted = this.#buffersOverwrites ? this.mayReplace || this.deltaCount > 0 : slotCount(inner) > leafCount;
    if (isWanted && deservesBuffer(inner, false)) this.#attach(inner);
  }

  #putInBuffer(buffer: WriteBuffer): void {
    if (!buffer.hasHash) {
      if (buffer.mayLeavesHave(this.search.prefix)) this.#putOverLeaves();
      else this.#append(true);
    } else if (!buffer.readsKey(this.search)) this.#detach();
    else if (this.mayReplace) {
      const { value } = buffer;
      const isSameLength = value.end - value.start === this.element.valueEnd - this.element.valueStart;
      if (isSameLength && buffer.foundPage === buffer.number) buffer.overwrite(this.element);
      else this.#append(isAddedAt(buffer.page, buffer.index));
    }
  }

  #putOverLeaves(): void {
    const inner = this.#readInner();
    const isThere = this.getBelow(inner, 1, this.#view);
    if (isThere && !this.mayReplace) return;
    if (this.#mayShareHash(inner, isThere)) this.#detach();
    else this.#append(!isThere);
  }

  /**
   * Whether the leaves may hold another key with the same hash as the search key. Call it after `getBelow`.
   * It checks the key's neighbours in its leaf, and then whether keys with that hash could be in an adjacent leaf.
   * That is possible only if the separator between the leaves begins with the hash, and is longer than it.
   */
  #mayShareHash(inner: View, isThere: boolean): boolean {
    const { leaf, search, foundIndex } = this;
    const next = foundIndex + Number(isThere);
    if (foundIndex > 0 && prefixAt(leaf, foundIndex - 1) === search.prefix) return true;
    if (search.high === search.prefix || (next < slotCount(leaf) && prefixAt(leaf, next) === search.prefix))
      return true;
    if (search.low !== search.prefix) return false;
    viewSeparator(inner, findChild(inner, search), this.#view);
    return this.#view.end - this.#view.start > HASH_BYTES;
  }

  #append(isAdded: boolean): void {
    const contentBytes = elementContentBytes(KEYED, this.element.heapBytes(KEYED));
    const isNew = isAdded && !this.#buffer.hasHash;
    const isMedium = this.sizeBytes < this.#thresholds.overwriteBytes;
    if (!this.#buffer.hasRoom(contentBytes) || (!isNew && isMedium && slotCount(this.#buffer.page) < FEW_ELEMENTS)) {
      this.#detach();
      return;
    }
    this.#buffer.append(this.element, this.search.prefix, isAdded);
    this.deltaCount = Number(isNew);
    this.deltaSize = contentBytes;
  }

  /**
   * Moves the current write buffer out of the tree into `#detached`, and subtracts its elements from the tree's totals.
   * `#merge` inserts them into the leaves later, once the parent pages have been updated.
   */
  #detach(): void {
    assert(this.#detached === undefined, "a detached write buffer is merged before the next is detached");
    this.#detached = new DetachedBuffer(this, this.#buffer.number, this.#buffer.page);
    this.deltaCount -= this.#detached.addedCount;
    this.deltaSize -= this.#detached.writtenBytes;
  }

  #merge(detached: DetachedBuffer): void {
    const { isInRun } = this;
    this.beginRun();
    let addedCount = 0;
    for (let i = 0; i < detached.count; i++) {
      detached.show(i, this.element);
      if (super.write(true)) addedCount++;
    }
    assert(addedCount === detached.addedCount, "a merge adds the keys that its write buffer had counted as new");
    this.leaveLeaf();
    this.isInRun = isInRun;
  }

  /**
   * Merges a detached write buffer into the leaves, and then writes the pending `element`. Returns whether its key is new.
   * Finally it attaches a new buffer if one is wanted. If the merge has split the inner page, each resulting page can get one.
   */
  #writeAfterMerge(detached: DetachedBuffer): boolean {
    const element = Object.assign(new NewElement(), this.element);
    this.#merge(detached);
    Object.assign(this.element, element);
    const isNew = super.write(true);
    this.leaveLeaf();
    this.#detached = undefined;
    if (!(isNew ? this.#buffersInserts : this.#buffersOverwrites)) return isNew;
    this.#attachAbove(element, detached, detached.firstPage);
    for (let i = 0; i < detached.count; i++) {
      const hash = detached.hashAt(i);
      if (hash >= this.search.low && hash <= this.search.high) continue;
      detached.show(i, element);
      this.#attachAbove(element, detached);
    }
    return isNew;
  }

  #attachAbove({ keyBuf, keyStart, keyEnd }: NewElement, last: DetachedBuffer, ownPages?: PageNumber): void {
    this.search.begin(keyBuf, keyStart, keyEnd);
    if (this.height === 0) return;
    const page = this.#readLevelOne();
    if (!isBuffer(page) && deservesBuffer(page, true)) this.#attach(page, last, ownPages);
  }

  /**
   * Gives an inner page a new write buffer. `last` is the buffer that was just merged, if any.
   * To reuse that buffer's reserved page numbers, pass the first of them as `ownPages`.
   */
  #attach(inner: View, last?: DetachedBuffer, ownPages?: PageNumber): void {
    const firstPage = ownPages ?? this.reservePageNumbers(BUFFER_NUMBERS);
    if (firstPage === undefined) return;
    // Stagger the initial limits. All buffers of a tree fill at the same rate, so equal limits would make them all merge at once.
    const scale = ownPages === undefined ? ((this.search.prefix % 56) + 9) / 64 : (last?.nextScale ?? 1);
    const hasFilter = last?.wantsFilter ?? false;
    attachBuffer(this, inner, { number: this.numberOf(1), firstPage, hasFilter, scale });
    this.mayHaveBuffers = true;
    this.isChanged = true;
  }
}
