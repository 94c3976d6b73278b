/** Puts elements in the order of (hash, element), in which a hashed tree is built (hashed-tree.ts). */

import { compareRanges } from "../../base/bytes/bytes.ts";
import { type HashKey, hash32 } from "../../base/bytes/hash.ts";
import { radixSortIndexes } from "../../base/radix-sort.ts";
import { isPauseDueAfterCopy, type Steps } from "../../base/steps.ts";
import type { ByteRange } from "./collection.ts";

/** Unsorted elements that can be accessed by index. */
export interface IndexedElements {
  readonly count: number;
  /** The current element, which `stand(index)` selects. A later `stand` repoints this range, but does not overwrite the bytes. */
  readonly element: ByteRange;
  stand(index: number): void;
}

export interface HashOrder {
  readonly indexes: Uint32Array;
  /** The hash of each element as a signed integer, by the element's original index. */
  readonly hashes: Int32Array;
}

/** Sorts the elements by (hash, element). Returns their order, or undefined if an element occurs twice. */
export function* orderByHash(key: HashKey, elements: IndexedElements): Steps<HashOrder | undefined> {
  const { count, element } = elements;
  const hashes = new Int32Array(count);
  for (let index = 0; index < count; index++) {
    elements.stand(index);
    hashes[index] = hash32(key, element.buf, element.start, element.end);
    if (isPauseDueAfterCopy(element.end - element.start)) yield;
  }
  // Detect duplicates while sorting. If equal elements exist, the sort must compare two of them with each other at some point.
  let hasDuplicate = false;
  const indexes = yield* radixSortIndexes(count, {
    wordAt: (index, depth) => (depth === 0 ? (hashes[index] as number) : 0),
    compare(one, other) {
      if (hashes[one] !== hashes[other]) return ((hashes[one] as number) >>> 0) - ((hashes[other] as number) >>> 0);
      if (hasDuplicate) return one - other;
      elements.stand(one);
      const { buf, start, end } = element;
      elements.stand(other);
      const order = compareRanges(buf, start, end, element.buf, element.start, element.end);
      hasDuplicate = order === 0 && one !== other;
      return order;
    },
  });
  return hasDuplicate ? undefined : { indexes, hashes };
}
