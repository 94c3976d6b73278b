/**
 * BytePieces: reads a byte tree (byte-tree.ts) as a list of chunks and holes.
 * Listing them reads only inner pages. So a reader can skip holes, and knows the stored size before it loads any chunk.
 */

import { isPauseDue, type Steps } from "../../base/steps.ts";
import { MISS, type PageNumber, WALK_PAGES } from "../transaction.ts";
import { childCount, childPage } from "./inner-page.ts";
import { BYTES, HEADER_BYTES, HOLE, slotCount } from "./page.ts";
import { TreePages } from "./tree-pages.ts";

/** The bytes [from, to) of a string, which lie in one chunk or one hole. */
export interface BytePiece {
  readonly from: number;
  readonly to: number;
  readonly isHole: boolean;
  readonly page: PageNumber;
  /** The buffer that holds the piece's bytes. `load` sets it, except for a hole. */
  buf: Buffer | undefined;
  /** After `load`: the offset of the piece's first byte in `buf`. Before `load`: the offset of that byte within its chunk. */
  start: number;
}

/** A request for the bytes [from, to) of a string, limited to the first `maxCount` pieces. */
export interface PieceRange {
  readonly from: number;
  readonly to: number;
  readonly maxCount: number;
}

interface Listing extends PieceRange {
  readonly pieces: BytePiece[];
}

export class BytePieces extends TreePages {
  constructor() {
    super(BYTES);
  }

  /** Lists the pieces of a non-empty range, in order and without gaps. It does not load them. */
  list({ from, to, maxCount }: PieceRange): BytePiece[] {
    const listing: Listing = { from, to, maxCount, pieces: [] };
    if (this.height === 0) addPiece(listing, this.root, 0, this.count);
    else this.#listIn(listing, { number: this.root, level: this.height, position: 0 });
    return listing.pieces;
  }

  /** Loads the pieces that are not holes. After a MISS, all remaining chunks are loaded together. */
  *load(pieces: readonly BytePiece[]): Steps {
    const chunks = pieces.filter(({ isHole }) => !isHole);
    let loadedCount = 0;
    let prefetchedCount = 0;
    try {
      for (const chunk of chunks) {
        if (loadedCount >= prefetchedCount && this.tx.loads.isPrefetching) {
          prefetchedCount = loadedCount + WALK_PAGES;
          yield* this.tx.loads.prefetchAll(chunks.slice(loadedCount, prefetchedCount), ({ page }) =>
            this.tx.missAlso?.(this.id, page),
          );
        }
        const page = this.read(chunk.page, 0);
        chunk.buf = page.buf;
        chunk.start += page.start + HEADER_BYTES;
        loadedCount++;
        if (isPauseDue(chunk.to - chunk.from)) yield;
      }
    } catch (thrown) {
      if (thrown === MISS) for (const { page } of chunks.slice(loadedCount + 1)) this.tx.missAlso?.(this.id, page);
      throw thrown;
    }
  }

  #listIn(
    listing: Listing,
    { number, level, position }: { number: PageNumber; level: number; position: number },
  ): void {
    const page = this.read(number, level);
    let from = position;
    for (let index = 0; index < slotCount(page) && from < listing.to; index++) {
      if (listing.pieces.length >= listing.maxCount) return;
      const to = from + childCount(page, index);
      if (to > listing.from) {
        const child = childPage(page, index);
        if (level === 1) addPiece(listing, child, from, to);
        else this.#listIn(listing, { number: child, level: level - 1, position: from });
      }
      from = to;
    }
  }
}

/** Adds the chunk or hole with the bytes [from, to) to the listing, clipped to the listing's range. */
function addPiece(listing: Listing, page: PageNumber, from: number, to: number): void {
  const first = Math.max(from, listing.from);
  const end = Math.min(to, listing.to);
  listing.pieces.push({ from: first, to: end, isHole: page === HOLE, page, buf: undefined, start: first - from });
}
