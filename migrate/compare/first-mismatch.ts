/** Finds the first difference between two sequences that arrive in pages of any size. It keeps one page of each in memory. */

import { askBoth, type Both, mapBoth } from "./sides.ts";

export type Paged<Item> = AsyncIterable<ArrayLike<Item>> | Iterable<ArrayLike<Item>>;

/** The first index at which two sequences differ, with each side's item there. An item is undefined if that sequence has ended. */
export interface Mismatch<Item> extends Both<Item | undefined> {
  readonly index: number;
}

export async function findFirstMismatch<Item>(
  sequences: Both<Paged<Item>>,
  isSame: (source: Item, target: Item) => boolean,
): Promise<Mismatch<Item> | undefined> {
  const cursors = mapBoth((side) => new Cursor(sequences[side]));
  const { source, target } = cursors;
  for (let index = 0; ;) {
    const left = await askBoth((side) => cursors[side].fill());
    if (left.source === 0 && left.target === 0) return undefined;
    const count = Math.min(left.source, left.target);
    let same = 0;
    while (same < count && isSame(source.peek(same) as Item, target.peek(same) as Item)) same++;
    index += same;
    if (same < count || count === 0) return { index, source: source.peek(same), target: target.peek(same) };
    source.at += count;
    target.at += count;
  }
}

class Cursor<Item> {
  at = 0;
  readonly #pages: AsyncIterator<ArrayLike<Item>> | Iterator<ArrayLike<Item>>;
  #page: ArrayLike<Item> = [];

  constructor(pages: Paged<Item>) {
    this.#pages = Symbol.asyncIterator in pages ? pages[Symbol.asyncIterator]() : pages[Symbol.iterator]();
  }

  /**
   * Loads the next page if the current one is used up.
   * Returns the number of unread items in the page, or 0 at the end of the sequence.
   */
  async fill(): Promise<number> {
    while (this.at === this.#page.length) {
      const next = await this.#pages.next();
      if (next.done) return 0;
      this.#page = next.value;
      this.at = 0;
    }
    return this.#page.length - this.at;
  }

  peek(offset: number): Item | undefined {
    return this.#page[this.at + offset];
  }
}
