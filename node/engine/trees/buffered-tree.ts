/**
 * BufferedTree: a KeyedTree whose keys begin with a hash of four bytes, so that nearly every write meets another leaf. In a large
 * tree, each inner page of level 1 therefore gets a write buffer (buffer-page.ts). It collects the writes to that page's leaves, and
 * is merged into them when it is full. buffered-cursor.ts walks such a tree.
 *
 * Invariants (checked by test/support/storage/tree-invariants.ts)
 * 1. Elements, their order and their ranks are those of a tree without buffers.
 * 2. Within a buffer and its leaves, no other key has the hash of a buffered element. A write that would break this merges the buffer.
 * 3. The leaves below a buffer get no new keys, so its filter stays right. Deletions change them directly.
 * 4. The pages above a buffer count its added elements and its written bytes. Its inner page counts only the leaves.
 */

import { assert } from "../../base/assert.ts";
import { type PageNumber, type Transaction, View } from "../transaction.ts";
import { attachBuffer, DetachedBuffer, deservesBuffer, hasOutgrownLeaves } from "./buffer-life.ts";
import { BUFFER_NUMBERS, filterPageOf, innerPageOf, isAddedAt, isBuffer } from "./buffer-page.ts";
import { childPage, findChild, viewSeparator } from "./inner-page.ts";
import { KeyedTree } from "./keyed-tree.ts";
import { elementContentBytes, NewElement, prefixAt } from "./leaf-page.ts";
import { KEYED, slotCount } from "./page.ts";
import { WriteBuffer } from "./write-buffer.ts";

const HASH_BYTES = 4;

/**
 * Constants of WRITE_BUFFER_LEVEL. The leaves of a small tree are mostly cached and dirty anyway, and writing to them is then
 * cheaper than a buffer.
 */
export interface BufferThresholds {
  /** From this size on, a tree has buffers while it gets new keys. */
  readonly insertBytes: number;
  /** From this size on, it has them for all writes. */
  readonly overwriteBytes: number;
}

const THRESHOLDS: BufferThresholds = { insertBytes: 4 * 2 ** 20, overwriteBytes: 16 * 2 ** 20 };
/** Between the thresholds, an overwrite ends a buffer with fewer elements. Merging fuller ones early could stall a command. */
const FEW_ELEMENTS = 8;

export class BufferedTree extends KeyedTree {
  /** Whether writes may make buffers. Those that exist are always used. */
  mayBuffer = false;
  readonly #thresholds: BufferThresholds;
  readonly #buffer = new WriteBuffer(this);
  /** Set between the descent that took a buffer away and the merge of its elements. */
  #detached: DetachedBuffer | undefined;
  /** By the last `get`. */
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
      // A reader mostly asks for keys that exist, so the filter would only be one more page for it.
      return (!this.mayBuffer || buffer.mayLeavesHave(search.prefix)) && this.getBelow(this.#readInner(), 1, out);
    }
    if (!buffer.readsKey(search)) return false;
    out.buf = buffer.value.buf;
    out.start = buffer.value.start;
    out.end = buffer.value.end;
    return true;
  }

  /** The value must have the length of the old one, and the key that `get` was given must still lie where it did. */
  override replaceFound(value: Buffer, start: number, end: number): boolean {
    if (!this.#hasMetBuffer && !this.#buffersOverwrites) return super.replaceFound(value, start, end);
    return !this.put(this.search.buf, this.search.start, this.search.end, value, start, end);
  }

  override delete(buf: Buffer, start: number, end: number): boolean {
    const wasThere = super.delete(buf, start, end);
    if (this.#detached !== undefined) this.#merge(this.#detached);
    this.#detached = undefined;
    return wasThere;
  }

  override removeRange(from: number, to: number): void {
    assert(!this.mayHaveBuffers, "a tree with buffers deletes by key");
    super.removeRange(from, to);
  }

  protected override write(mayReplace: boolean): boolean {
    // A run skips the descent, which is where a page gets its buffer.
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

  /** The buffer or inner page above the leaf of the key that is searched. */
  #readLevelOne(): View {
    let page = this.read(this.root, this.height);
    for (let level = this.height; level > 1; level--) {
      page = this.read(childPage(page, findChild(page, this.search)), level - 1);
    }
    return page;
  }

  /** Opens the page that was just read, at the hash that is searched. */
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

  /** After `getBelow`: whether a leaf may have another key with the hash. Only a longer separator than a hash can part two such keys. */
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

  /** Takes the open buffer out of the tree. Its elements come back once the pages above have absorbed that. */
  #detach(): void {
    this.#detached = new DetachedBuffer(this, this.#buffer.number, this.#buffer.page);
    this.deltaCount -= this.#detached.addedCount;
    this.deltaSize -= this.#detached.writtenBytes;
  }

  #merge(detached: DetachedBuffer): void {
    const { isInRun } = this;
    this.beginRun();
    for (let i = 0; i < detached.count; i++) {
      detached.show(i, this.element);
      super.write(true);
    }
    this.leaveLeaf();
    this.isInRun = isInRun;
  }

  /** Writes the element that the buffer could not take. The inner page may be split meanwhile, and each part gets a new buffer. */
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

  /** @param ownPages the page numbers of the buffer that this one follows. */
  #attach(inner: View, last?: DetachedBuffer, ownPages?: PageNumber): void {
    const firstPage = ownPages ?? this.reservePageNumbers(BUFFER_NUMBERS);
    if (firstPage === undefined) return;
    // All buffers of a tree fill at the same rate. Their first limits differ, or they would all be merged at once.
    const scale = ownPages === undefined ? ((this.search.prefix % 56) + 9) / 64 : (last?.nextScale ?? 1);
    const hasFilter = last?.wantsFilter ?? false;
    attachBuffer(this, inner, { number: this.numberOf(1), firstPage, hasFilter, scale });
    this.mayHaveBuffers = true;
    this.isChanged = true;
  }
}
