/** HashedKeys: collects copies of distinct elements as keys of a hashed tree (hashed-tree.ts), and sorts them as that tree does. */

import { ByteWriter } from "../../base/bytes/byte-writer.ts";
import { type BufferRange, compareRanges, readU32 } from "../../base/bytes/bytes.ts";
import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import { radixSortIndexes } from "../../base/radix-sort.ts";
import type { Steps } from "../../base/steps.ts";
import type { SortedKeys } from "../../engine/trees/keyed-tree.ts";

/** The size of the hash with which each key begins. */
export const HASH_BYTES = 4;

export class HashedKeys implements SortedKeys {
  readonly #hashKey: HashKey;
  readonly #bytes = new ByteWriter();
  /** The offset of each key in the order of `add`, and then the end of the last key. */
  readonly #offsets = [0];
  #order: Uint32Array = new Uint32Array(0);

  constructor(hashKey: HashKey) {
    this.#hashKey = hashKey;
  }

  get count(): number {
    return this.#offsets.length - 1;
  }

  get sizeBytes(): number {
    return this.#bytes.length;
  }

  get buf(): Buffer {
    return this.#bytes.buf;
  }

  add({ buf, start, end }: BufferRange): void {
    this.#bytes.u32(hash32(this.#hashKey, buf, start, end));
    this.#bytes.raw(buf, start, end);
    this.#offsets.push(this.#bytes.length);
  }

  /** Sorts the keys. Call it after the last `add`, and before `startOf` and `endOf`. */
  *sort(): Steps {
    const { buf } = this;
    const offsetOf = (index: number) => this.#offsets[index] as number;
    this.#order = yield* radixSortIndexes(this.count, {
      wordAt: (index, depth) => (depth === 0 ? readU32(buf, offsetOf(index)) | 0 : 0),
      compare: (one, other) =>
        compareRanges(buf, offsetOf(one), offsetOf(one + 1), buf, offsetOf(other), offsetOf(other + 1)),
    });
  }

  startOf(index: number): number {
    return this.#offsets[this.#order[index] as number] as number;
  }

  endOf(index: number): number {
    return this.#offsets[(this.#order[index] as number) + 1] as number;
  }
}
