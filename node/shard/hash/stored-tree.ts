/**
 * Reads a tree of a StoredSlot from left to right, with a few pages of each level in memory.
 * Refuses with StoreCorrupt a page that is missing or malformed, and a tree whose count differs from its descriptor's.
 */

import { present } from "../../base/assert.ts";
import { ByteReader } from "../../base/bytes/byte-reader.ts";
import { readU32, readU48 } from "../../base/bytes/bytes.ts";
import { OperatingError } from "../../base/errors.ts";
import { type PageNumber, type TreeId, View } from "../../engine/transaction.ts";
import {
  BUFFER,
  BUFFER_HEAP_START,
  BUFFER_SLOT_BYTES,
  innerPageOf,
  isAddedAt,
  offsetAt,
  pagesOfBuffer,
  spillAt,
  spillCount,
} from "../../engine/trees/buffer-page.ts";
import { childCount, childPage, childSize } from "../../engine/trees/inner-page.ts";
import { elementAt } from "../../engine/trees/leaf-page.ts";
import {
  BYTES,
  HEADER_BYTES,
  HOLE,
  heapEnd,
  INNER_FLAG,
  KEYED,
  slotCount,
  slotsStart,
  type TreeKind,
} from "../../engine/trees/page.ts";
import { DESCRIPTOR_BYTES, treeMayHaveBuffers } from "../../engine/trees/tree-pages.ts";
import { STEP_BYTES, type Throttle } from "./hash-writer.ts";
import { LeafReader } from "./leaf-reader.ts";
import type { StoredSlot } from "./stored-slot.ts";

/** The most pages that are fetched from the database in one read. */
const READ_PAGES = 32;
const ZEROS = Buffer.alloc(STEP_BYTES);
export const NO_BYTES = ZEROS.subarray(0, 0);

/** One element of a tree. Lists and strings have empty keys. The elements of a string are its chunks. */
export type Element = readonly [key: Buffer, value: Buffer];

export function damaged(problem: string): OperatingError {
  return new OperatingError("StoreCorrupt", `the stored data has ${problem}`);
}

export class StoredTree {
  /** The number of elements. For a string, the number of bytes. */
  readonly count: number;
  readonly #slot: StoredSlot;
  readonly #kind: TreeKind;
  readonly #id: TreeId;
  readonly #height: number;
  readonly #root: PageNumber;
  readonly #mayHaveBuffers: boolean;
  #unreadCount: number;
  #leaves: LeafReader | undefined;

  /** Takes the tree's descriptor from `payload`. */
  constructor(slot: StoredSlot, kind: TreeKind, payload: ByteReader) {
    const descriptor = payload.raw(DESCRIPTOR_BYTES);
    if (descriptor[7] !== kind) throw damaged("a tree of the wrong kind");
    this.#slot = slot;
    this.#kind = kind;
    this.#id = readU48(descriptor, 0);
    this.#height = descriptor[6] as number;
    this.#root = readU32(descriptor, 8);
    this.#mayHaveBuffers = treeMayHaveBuffers(descriptor, 0);
    this.count = readU48(descriptor, 18);
    this.#unreadCount = this.count;
  }

  /** Calls `visit` for each element in order, and waits for the promise that it may return. */
  async forEach(throttle: Throttle, visit: (element: Element) => Promise<void> | undefined): Promise<void> {
    this.#leaves = new LeafReader(this.#slot, this.#id, throttle);
    for await (const elements of this.#leavesBelow([this.#root], this.#height, 0)) {
      for (const element of elements) {
        const visiting = visit(element);
        if (visiting !== undefined) await visiting;
      }
      await throttle.pause();
    }
    if (this.#unreadCount > 0) throw damaged(`fewer elements in tree ${this.#id} than its record says`);
  }

  async *#leavesBelow(
    numbers: readonly PageNumber[],
    height: number,
    sizeBytes: number,
  ): AsyncGenerator<readonly Element[]> {
    const values = await (height === 0
      ? present(this.#leaves, "a walk in progress").read(numbers, sizeBytes)
      : this.#slot.readPages(this.#id, numbers));
    for (const [at, number] of numbers.entries()) {
      const value = values[at];
      if (height === 1 && this.#mayHaveBuffers && value?.[0] === BUFFER) {
        yield* this.#leavesWithBuffer(viewOf(value), number);
        continue;
      }
      const page = this.#check(value, number, height);
      if (height > 0) yield* this.#leavesOfChildren(page, height - 1);
      else yield this.#elementsOf(page);
    }
  }

  /** Yields the elements of each leaf page below a tree's write buffer, with the buffered elements merged in. */
  async *#leavesWithBuffer(buffer: View, number: PageNumber): AsyncGenerator<readonly Element[]> {
    const malformed = (): Error => damaged(`a malformed write buffer ${number} in tree ${this.#id}`);
    if (BUFFER_HEAP_START + BUFFER_SLOT_BYTES * slotCount(buffer) > buffer.end) throw malformed();
    const pages = await this.#slot.readPages(this.#id, pagesOfBuffer(buffer));
    if (pages.includes(undefined)) throw damaged(`a missing page of write buffer ${number} in tree ${this.#id}`);
    const heaps = [buffer.buf, ...pages.slice(pages.length - spillCount(buffer))];
    const waiting = Array.from({ length: slotCount(buffer) }, (_, slot) => {
      const heap = heaps[spillAt(buffer, slot)];
      if (heap === undefined) throw malformed();
      if (isAddedAt(buffer, slot)) this.#noteRead(1);
      return this.#readElement(new ByteReader(damaged, heap.subarray(offsetAt(buffer, slot))));
    }).reverse();
    for await (const elements of this.#leavesOfChildren(this.#check(pages[0], innerPageOf(buffer), 1), 0)) {
      yield mergeInto(elements, waiting);
    }
    yield waiting.reverse();
  }

  async *#leavesOfChildren(page: View, height: number): AsyncGenerator<readonly Element[]> {
    const isHole = (child: number): boolean => this.#kind === BYTES && childPage(page, child) === HOLE;
    for (let child = 0; child < slotCount(page);) {
      if (isHole(child)) {
        yield* this.#zeros(childCount(page, child++));
        continue;
      }
      const numbers: PageNumber[] = [];
      let sizeBytes = 0;
      for (; child < slotCount(page) && !isHole(child); child++) {
        if (numbers.length === READ_PAGES || sizeBytes >= STEP_BYTES) break;
        numbers.push(childPage(page, child));
        sizeBytes += childSize(page, child);
      }
      yield* this.#leavesBelow(numbers, height, sizeBytes);
    }
  }

  *#zeros(sizeBytes: number): Generator<readonly Element[]> {
    this.#noteRead(sizeBytes);
    for (let left = sizeBytes; left > 0; left -= ZEROS.length) yield [[NO_BYTES, ZEROS.subarray(0, left)]];
  }

  #check(value: Buffer | undefined, number: PageNumber, height: number): View {
    if (value === undefined) throw damaged(`no page ${number} of tree ${this.#id}`);
    const page = viewOf(value);
    const isOfKind = value.length >= HEADER_BYTES && value[0] === (height > 0 ? this.#kind | INNER_FLAG : this.#kind);
    if (isOfKind && heapEnd(page) >= HEADER_BYTES && heapEnd(page) <= slotsStart(page)) return page;
    throw damaged(`a malformed page ${number} in tree ${this.#id}`);
  }

  #elementsOf(page: View): readonly Element[] {
    if (this.#kind === BYTES) {
      this.#noteRead(heapEnd(page) - HEADER_BYTES);
      return [[NO_BYTES, page.buf.subarray(HEADER_BYTES, heapEnd(page))]];
    }
    this.#noteRead(slotCount(page));
    const reader = new ByteReader(damaged);
    const elements: Element[] = [];
    for (let index = 0; index < slotCount(page); index++) {
      reader.reset(page.buf, elementAt(page, index), heapEnd(page));
      elements.push(this.#readElement(reader));
    }
    return elements;
  }

  #readElement(reader: ByteReader): Element {
    const keyBytes = this.#kind === KEYED ? reader.varint() : 0;
    const valueBytes = reader.varint();
    return [keyBytes === 0 ? NO_BYTES : reader.raw(keyBytes), reader.raw(valueBytes)];
  }

  #noteRead(count: number): void {
    this.#unreadCount -= count;
    if (this.#unreadCount < 0) throw damaged(`more elements in tree ${this.#id} than its record says`);
  }
}

function viewOf(buf: Buffer): View {
  return Object.assign(new View(), { buf, start: 0, end: buf.length });
}

/**
 * Merges write-buffer elements into a leaf's elements, and returns the result. `waiting` is in descending key order.
 * Its elements up to the leaf's last key are consumed, and replace leaf elements with the same key.
 */
function mergeInto(leaf: readonly Element[], waiting: Element[]): Element[] {
  const merged: Element[] = [];
  for (const element of leaf) {
    let order = -1;
    while (order < 0) {
      order = waiting.at(-1)?.[0].compare(element[0]) ?? 1;
      merged.push(order > 0 ? element : (waiting.pop() as Element));
    }
  }
  return merged;
}
