/**
 * A radix sort that runs in steps (steps.ts), for keys that can be read as 4-byte words. It sorts all items by their first word,
 * and then each run of equal words by the next word. Short runs, and runs that agree in MAX_DEPTH words, use a comparison sort.
 * It needs 16 bytes per item.
 */

import { isPauseDue, isPauseDueAfterCopy, type Steps, sortIndexes } from "./steps.ts";

export interface WordOrder {
  /** Compares two items, given by their indexes. It must define a total order. */
  readonly compare: (one: number, other: number) => number;
  /**
   * Returns the 32-bit word at position `depth` in the key of item `index`. Return it as a signed integer, but note that the sort
   * treats its bits as unsigned. Comparing two keys by their first differing word must give the same order as `compare`.
   */
  readonly wordAt: (index: number, depth: number) => number;
}

/** Up to this many items, a comparison sort is faster. */
const FEW = 64;
const SHORT_RUN = 12;
const MAX_DEPTH = 16;
/**
 * A pass of the sort checks whether it must yield the thread after each batch of this many items.
 * For that check, one item counts as WORD_BYTES of work.
 */
const BATCH = 2048;
const WORD_BYTES = 4;
const DIGIT_BITS = 8;
const DIGIT_MASK = (1 << DIGIT_BITS) - 1;

/** Sorts `count` items by `order`, in steps. Returns their indexes, 0 to `count - 1`, in sorted order. */
export function* radixSortIndexes(count: number, order: WordOrder): Steps<Uint32Array> {
  if (count <= FEW) return yield* sortIndexes(count, order.compare);
  const sort = new RadixSort(count, order);
  yield* sort.sortRange(0, count, 0);
  return sort.indexes;
}

/**
 * Two parallel arrays. `indexes` holds the items in their current order.
 * `words` holds the four bytes of each item's key by which they are being sorted.
 */
interface Lane {
  readonly indexes: Uint32Array;
  readonly words: Int32Array;
}

class RadixSort implements Lane {
  readonly indexes: Uint32Array;
  readonly words: Int32Array;
  readonly #spare: Lane;
  readonly #order: WordOrder;
  /**
   * One entry per digit value. It first counts the items with that digit,
   * and then holds the target position of the next such item.
   */
  readonly #places = new Int32Array(DIGIT_MASK + 1);
  /** Results of `#loadWords`: the bits in which any loaded words differ, and whether the words are already in ascending order. */
  #differingBits = 0;
  #isAscending = true;
  /** If `#sortShortRuns` stopped at a long run, the end position of that run. Otherwise 0. */
  #longRunEnd = 0;

  constructor(count: number, order: WordOrder) {
    this.indexes = new Uint32Array(count);
    for (let i = 0; i < count; i++) this.indexes[i] = i;
    this.words = new Int32Array(count);
    this.#spare = { indexes: new Uint32Array(count), words: new Int32Array(count) };
    this.#order = order;
  }

  /** Sorts the items at positions [from, to). The first `depth` 32-bit words of their keys must be equal. */
  *sortRange(from: number, to: number, depth: number): Steps {
    if (depth === MAX_DEPTH) return yield* this.#sortByComparing(from, to);
    this.#differingBits = 0;
    this.#isAscending = true;
    yield* inBatches(from, to, (start, end) => this.#loadWords({ from, start, end }, depth));
    if (this.#differingBits === 0) {
      // All keys have the same word at this depth, so they may be entirely equal. Such a range is often already sorted.
      // Check that first, to avoid one pass for each remaining word.
      if (!(yield* this.#isSorted(from, to))) yield* this.sortRange(from, to, depth + 1);
      return;
    }
    if (!this.#isAscending) yield* this.#sortByWords(from, to);
    for (let at = from; at < to;) {
      const start = at;
      at = this.#sortShortRuns(at, to);
      const longRunEnd = this.#longRunEnd;
      if (isPauseDue(WORD_BYTES * (at - start))) yield;
      if (longRunEnd > at) {
        yield* this.sortRange(at, longRunEnd, depth + 1);
        at = longRunEnd;
      }
    }
  }

  #loadWords({ from, start, end }: { from: number; start: number; end: number }, depth: number): void {
    const { indexes, words } = this;
    const { wordAt } = this.#order;
    let differingBits = 0;
    for (let at = start; at < end; at++) {
      const word = wordAt(indexes[at] as number, depth);
      const before = at > from ? (words[at - 1] as number) : word;
      words[at] = word;
      differingBits |= word ^ before;
      if (word >>> 0 < before >>> 0) this.#isAscending = false;
    }
    this.#differingBits |= differingBits;
  }

  *#isSorted(from: number, to: number): Steps<boolean> {
    const { indexes } = this;
    const { compare } = this.#order;
    for (let at = from + 1; at < to; at++) {
      if (compare(indexes[at - 1] as number, indexes[at] as number) > 0) return false;
      if (isPauseDueAfterCopy(0)) yield;
    }
    return true;
  }

  /**
   * Sorts positions [from, to) by their current 32-bit word. It makes one stable counting pass per byte, least significant first,
   * and skips bytes that are equal in all words.
   */
  *#sortByWords(from: number, to: number): Steps {
    const places = this.#places;
    let source: Lane = this;
    let target = this.#spare;
    for (let shift = 0; shift < 32; shift += DIGIT_BITS) {
      if (((this.#differingBits >>> shift) & DIGIT_MASK) === 0) continue;
      const pass = { source, target, shift, places };
      places.fill(0);
      yield* inBatches(from, to, (start, end) => countDigits(pass, start, end));
      for (let digit = 0, place = from; digit <= DIGIT_MASK; digit++) {
        const count = places[digit] as number;
        places[digit] = place;
        place += count;
      }
      yield* inBatches(from, to, (start, end) => scatter(pass, start, end));
      [source, target] = [target, source];
    }
    if (source === this) return;
    this.indexes.set(source.indexes.subarray(from, to), from);
    this.words.set(source.words.subarray(from, to), from);
  }

  /**
   * Sorts the short runs of equal words, starting at `from`.
   * Stops at a long run or after about BATCH items, and returns that position.
   */
  #sortShortRuns(from: number, to: number): number {
    const { words } = this;
    let at = from;
    this.#longRunEnd = 0;
    while (at < to && at < from + BATCH) {
      let end = at + 1;
      while (end < to && words[end] === words[at]) end++;
      if (end - at > SHORT_RUN) {
        this.#longRunEnd = end;
        break;
      }
      if (end - at > 1) this.#sortByInsertion(at, end);
      at = end;
    }
    return at;
  }

  #sortByInsertion(from: number, to: number): void {
    const { indexes } = this;
    const { compare } = this.#order;
    for (let next = from + 1; next < to; next++) {
      const index = indexes[next] as number;
      let at = next;
      for (; at > from && compare(indexes[at - 1] as number, index) > 0; at--) indexes[at] = indexes[at - 1] as number;
      indexes[at] = index;
    }
  }

  *#sortByComparing(from: number, to: number): Steps {
    const run = this.indexes.slice(from, to);
    const { compare } = this.#order;
    const sorted = yield* sortIndexes(run.length, (one, other) => compare(run[one] as number, run[other] as number));
    for (let i = 0; i < run.length; i++) this.indexes[from + i] = run[sorted[i] as number] as number;
  }
}

function* inBatches(from: number, to: number, work: (start: number, end: number) => void): Steps {
  for (let start = from; start < to; start += BATCH) {
    const end = Math.min(to, start + BATCH);
    work(start, end);
    if (isPauseDue(WORD_BYTES * (end - start))) yield;
  }
}

interface Pass {
  readonly source: Lane;
  readonly target: Lane;
  readonly shift: number;
  readonly places: Int32Array;
}

function countDigits({ source: { words }, shift, places }: Pass, start: number, end: number): void {
  for (let at = start; at < end; at++) {
    const digit = ((words[at] as number) >>> shift) & DIGIT_MASK;
    places[digit] = (places[digit] as number) + 1;
  }
}

function scatter({ source, target, shift, places }: Pass, start: number, end: number): void {
  const { indexes, words } = source;
  const { indexes: targetIndexes, words: targetWords } = target;
  for (let at = start; at < end; at++) {
    const word = words[at] as number;
    const digit = (word >>> shift) & DIGIT_MASK;
    const place = places[digit] as number;
    places[digit] = place + 1;
    targetIndexes[place] = indexes[at] as number;
    targetWords[place] = word;
  }
}
