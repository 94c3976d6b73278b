/** Reads ahead for a series of lookups that passes through a tree's leaves in order, but descends from the root each time. */

import { MAX_LOAD_ENTRIES, MISS, type PageNumber, WALK_PAGES } from "../transaction.ts";
import type { TreePages } from "./tree-pages.ts";

/** A sweep loads this many times as many leaves as it has passed, so a sweep that ends early reads little. */
const READ_AHEAD = 4;

export class LeafSweep<Place> {
  readonly #tree: TreePages;
  readonly #missFrom: (place: Place, pageCount: number) => void;
  #leaf: PageNumber = 0;
  #leafCount = 0;
  #prefetchCount = 0;

  /** @param missFrom a probe that requests the leaf of `place`, and `pageCount` pages beyond it. */
  constructor(tree: TreePages, missFrom: (place: Place, pageCount: number) => void) {
    this.#tree = tree;
    this.#missFrom = missFrom;
  }

  restart(): void {
    this.#leafCount = 0;
    this.#prefetchCount = 0;
  }

  /** Call it when a lookup of `place` has read `leaf`, and before the tree changes. */
  enter(leaf: PageNumber, place: Place): void {
    if (leaf === this.#leaf) return;
    this.#leaf = leaf;
    const { loads } = this.#tree.tx;
    if (++this.#leafCount < Math.max(2, this.#prefetchCount) || !loads.isPrefetching) return;
    const pageCount = Math.min(this.#pageCount, WALK_PAGES);
    this.#prefetchCount = this.#leafCount + pageCount / 2;
    loads.prefetchWalk(pageCount, (count) => this.#missFrom(place, count));
  }

  /** If `thrown` is MISS, adds the leaves from `place` on to its load. Returns `thrown`, for the caller to rethrow. */
  missAhead(thrown: unknown, place: Place): unknown {
    if (thrown === MISS) this.#tree.tx.loads.probeAfterMiss(() => this.#missFrom(place, this.#pageCount));
    return thrown;
  }

  get #pageCount(): number {
    return Math.min(READ_AHEAD * this.#leafCount, MAX_LOAD_ENTRIES);
  }
}
