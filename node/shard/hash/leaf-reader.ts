/**
 * Reads the leaves of one tree for a walk from left to right, with few disk operations
 * (docs/decisions/0053-disk-reads.md#read-ahead-of-blob-files).
 *
 * Pages are stored in the order of their numbers, which is the order in which they were created. A walk of a hash therefore
 * jumps all over the tree's pages. Once it does, the reader scans these pages in stored order, so that the walk finds them in
 * the OS page cache. The scan keeps no page in memory, and runs at most once.
 */

import type { PageNumber, TreeId } from "../../engine/transaction.ts";
import type { Throttle } from "./hash-writer.ts";
import type { StoredSlot } from "./stored-slot.ts";

/** Neighbouring leaves may have an inner page between them. A larger gap between two page numbers is a jump. */
const MAX_GAP_PAGES = 2;
/** A jump costs about one disk operation. A walk that reads this much for each jump is cheap enough without a scan. */
const BYTES_PER_JUMP = 32 * 1024;

export class LeafReader {
  readonly #slot: StoredSlot;
  readonly #tree: TreeId;
  readonly #throttle: Throttle;
  #jumpsLeft = 1;
  #isScanned = false;

  constructor(slot: StoredSlot, tree: TreeId, throttle: Throttle) {
    this.#slot = slot;
    this.#tree = tree;
    this.#throttle = throttle;
  }

  /** Returns the pages in the order of `numbers`. `sizeBytes` is their total content. */
  async read(numbers: readonly PageNumber[], sizeBytes: number): Promise<readonly (Buffer | undefined)[]> {
    // The kernel reads ahead only forwards, and the leaves of a list that grows at its head have descending numbers.
    const sorted = numbers.toSorted((a, b) => a - b);
    this.#jumpsLeft += sizeBytes / BYTES_PER_JUMP - countJumps(sorted);
    if (this.#jumpsLeft < 0 && !this.#isScanned) {
      this.#isScanned = true;
      await this.#slot.scanPages(this.#tree, this.#throttle);
    }
    const pages = await this.#slot.readPages(this.#tree, sorted);
    return numbers.map((number) => pages[sorted.indexOf(number)]);
  }
}

function countJumps(sorted: readonly PageNumber[]): number {
  return sorted.filter((number, at) => number - (sorted[at - 1] ?? number) > MAX_GAP_PAGES).length;
}
