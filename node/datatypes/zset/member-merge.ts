/**
 * Streams the union, intersection or difference of sets and sorted sets in (hash, member) order, without collecting it in memory.
 * - A union merges all its sources.
 * - An intersection iterates over the smallest source, and looks each member up in the others.
 * - A difference does the same with the first source.
 * If another source is not much larger, it is iterated in parallel instead of being searched.
 *
 * Scores follow Redis. Each score is multiplied by its source's weight, and the products are aggregated from the smallest source
 * to the largest. A NaN sum (∞ − ∞) or product (0 · ∞) becomes 0. In an intersection, a NaN product from any source but the first
 * makes the whole sum 0 instead. A difference keeps the first source's scores.
 */

import { compareRanges } from "../../base/bytes/bytes.ts";
import { isPauseDue, type Steps } from "../../base/steps.ts";
import { ByteRange } from "../collections/collection.ts";
import { Lookahead, type Lookups } from "../lookahead.ts";
import type { MemberStream } from "./member-stream.ts";

export type Aggregate = "sum" | "min" | "max";

export interface MergeSource {
  readonly stream: MemberStream;
  readonly weight: number;
}

export interface MemberMerge {
  /** The current member, set by `next`. */
  readonly element: ByteRange;
  readonly hash: number;
  readonly score: number;
  /**
   * Whether the current member belongs to the result. If not, the caller must skip it.
   * `next` does not skip such members itself, because a single call could then run for a long time.
   */
  readonly isInResult: boolean;
  /**
   * Whether `next` has stopped between two sources, after waiting for the disk. `isInResult` is then false, and the following
   * call continues with the same member.
   */
  readonly isUnfinished: boolean;
  /** The searches in other sources for each member. */
  readonly searches?: Lookups;
  /** Moves to the next member. Returns false at the end. */
  next(): boolean;
}

/** Returns the lookups of each member of `first` in the sources that are not iterated beside it. */
function planSearches(first: MemberStream, others: readonly MergeSource[]): Lookups {
  let ahead: MemberStream | undefined;
  const lookUp = (index: number) => {
    if (!others.some(({ stream }) => stream.isSearched)) return;
    ahead ??= first.reopen();
    ahead.seek(index);
    ahead.next();
    for (const { stream } of others) if (stream.isSearched) stream.missAlso(ahead.element);
  };
  return { tx: first.tx, from: 0, to: first.count(), readsEach: Math.max(1, others.length), lookUp };
}

/** Returns the sources sorted by member count, smallest first. The sort is stable. */
export function orderBySize(sources: readonly MergeSource[]): MergeSource[] {
  return sources.toSorted((a, b) => a.stream.count() - b.stream.count());
}

function weigh({ stream, weight }: MergeSource): number {
  const product = weight * stream.score;
  return Number.isNaN(product) ? 0 : product;
}

function aggregateScores(aggregate: Aggregate, one: number, other: number): number {
  if (aggregate === "sum") {
    const sum = one + other;
    return Number.isNaN(sum) ? 0 : sum;
  }
  if (Number.isNaN(other)) return one;
  return aggregate === "min" ? Math.min(one, other) : Math.max(one, other);
}

/** The intersection of `sources`, which must be sorted with `orderBySize`. */
export class IntersectionMerge implements MemberMerge {
  readonly element: ByteRange;
  score = 0;
  isInResult = false;
  readonly searches: Lookups;
  isUnfinished = false;
  /** The index in `#others` of the next source to search for the current member. */
  #searched = 0;
  readonly #first: MergeSource;
  readonly #others: readonly MergeSource[];
  readonly #aggregate: Aggregate;

  constructor(sources: readonly MergeSource[], aggregate: Aggregate) {
    const [first, ...others] = sources as [MergeSource, ...MergeSource[]];
    this.#first = first;
    this.#others = others;
    this.#aggregate = aggregate;
    this.element = first.stream.element;
    first.stream.rewind();
    for (const { stream } of others) stream.expectFinds(first.stream.count());
    this.searches = planSearches(first.stream, this.#others);
  }

  get hash(): number {
    return this.#first.stream.hash;
  }

  next(): boolean {
    const { stream } = this.#first;
    if (!this.isUnfinished) {
      if (!stream.next()) return false;
      this.score = weigh(this.#first);
      this.#searched = 0;
    }
    this.isInResult = this.isUnfinished = false;
    while (this.#searched < this.#others.length) {
      const other = this.#others[this.#searched++] as MergeSource;
      if (!other.stream.find(stream)) return true;
      this.score = aggregateScores(this.#aggregate, this.score, other.weight * other.stream.score);
      this.isUnfinished = stream.tx.loads.hasStepBlocked;
      if (this.isUnfinished) return true;
    }
    this.isInResult = true;
    return true;
  }
}

/** The members of the first source that are in no other source. */
export class DifferenceMerge implements MemberMerge {
  readonly element: ByteRange;
  score = 0;
  isInResult = false;
  readonly searches: Lookups;
  isUnfinished = false;
  /** The index in `#others` of the next source to search for the current member. */
  #searched = 0;
  readonly #first: MergeSource;
  readonly #others: readonly MergeSource[];

  constructor(sources: readonly MergeSource[]) {
    const [first, ...others] = sources as [MergeSource, ...MergeSource[]];
    this.#first = first;
    this.#others = others.filter(({ stream }) => stream.count() > 0);
    this.element = first.stream.element;
    first.stream.rewind();
    for (const { stream } of this.#others) stream.expectFinds(first.stream.count());
    this.searches = planSearches(first.stream, this.#others);
  }

  get hash(): number {
    return this.#first.stream.hash;
  }

  next(): boolean {
    const { stream } = this.#first;
    if (!this.isUnfinished) {
      if (!stream.next()) return false;
      this.score = stream.score;
      this.#searched = 0;
    }
    this.isInResult = this.isUnfinished = false;
    while (this.#searched < this.#others.length) {
      if ((this.#others[this.#searched++] as MergeSource).stream.find(stream)) return true;
      this.isUnfinished = stream.tx.loads.hasStepBlocked;
      if (this.isUnfinished) return true;
    }
    this.isInResult = true;
    return true;
  }
}

/** Calls `visit` for each member of the result, and returns their count. Stops after `limit` members, unless `limit` is 0. */
export function* visitMerged(members: MemberMerge, visit: () => void, limit = 0): Steps<number> {
  let count = 0;
  const ahead = members.searches && new Lookahead(members.searches);
  try {
    for (let index = 0; limit === 0 || count < limit; index += members.isUnfinished ? 0 : 1) {
      if (ahead?.moveTo(index)) yield* ahead.load();
      if (!members.next()) break;
      if (members.isInResult) {
        count++;
        visit();
      }
      if (isPauseDue(members.element.end - members.element.start)) yield;
    }
  } catch (thrown) {
    throw ahead?.missAhead(thrown) ?? thrown;
  }
  return count;
}

/** The union of `sources`, which must be sorted with `orderBySize`. A binary heap orders the sources by their next member. */
export class UnionMerge implements MemberMerge {
  readonly element: ByteRange = new ByteRange();
  hash = 0;
  score = 0;
  isInResult = true;
  isUnfinished = false;
  readonly #sources: readonly MergeSource[];
  readonly #aggregate: Aggregate;
  /** A min-heap of the indexes of sources that have a current member, ordered by (hash, member, index). */
  readonly #heap: number[] = [];
  /**
   * The indexes of the sources that contain the current member. They are not advanced until the next call of `next`.
   * Advancing them earlier would invalidate `element`, which points into the buffer of the first of these sources.
   */
  readonly #held: number[] = [];
  /** The hash of each source's current member. Hashes decide nearly every comparison, so they are kept in one compact array. */
  readonly #hashes: Uint32Array;

  constructor(sources: readonly MergeSource[], aggregate: Aggregate) {
    this.#sources = sources;
    this.#aggregate = aggregate;
    this.#hashes = new Uint32Array(sources.length);
    for (let i = 0; i < sources.length; i++) {
      const { stream } = this.#source(i);
      stream.rewind();
      if (stream.next()) this.#push(i);
    }
  }

  next(): boolean {
    const heap = this.#heap;
    this.#leaveElement();
    this.isUnfinished = this.#held.length > 0;
    this.isInResult = !this.isUnfinished;
    if (this.isUnfinished) return true;
    if (heap.length === 0) return false;
    const first = this.#source(heap[0] as number);
    const { buf, start, end } = first.stream.element;
    this.element.set(buf, start, end);
    this.hash = first.stream.hash;
    this.score = weigh(first);
    this.#held.push(this.#pop());
    while (heap.length > 0 && this.#isOnElement(heap[0] as number)) {
      const other = this.#source(heap[0] as number);
      this.score = aggregateScores(this.#aggregate, this.score, weigh(other));
      this.#held.push(this.#pop());
    }
    return true;
  }

  #leaveElement(): void {
    for (let index = this.#held.pop(); index !== undefined; index = this.#held.pop()) {
      const { stream } = this.#source(index);
      if (stream.next()) this.#push(index);
      if (stream.tx.loads.hasStepBlocked) return;
    }
  }

  #source(index: number): MergeSource {
    return this.#sources[index] as MergeSource;
  }

  #isOnElement(index: number): boolean {
    const { hash, element } = this.#source(index).stream;
    const mine = this.element;
    return (
      hash === this.hash && compareRanges(element.buf, element.start, element.end, mine.buf, mine.start, mine.end) === 0
    );
  }

  #isBefore(one: number, other: number): boolean {
    const hash = this.#hashes[one] as number;
    const otherHash = this.#hashes[other] as number;
    if (hash !== otherHash) return hash < otherHash;
    const { element: x } = this.#source(one).stream;
    const { element: y } = this.#source(other).stream;
    const order = compareRanges(x.buf, x.start, x.end, y.buf, y.start, y.end);
    return order !== 0 ? order < 0 : one < other;
  }

  #push(index: number): void {
    const heap = this.#heap;
    this.#hashes[index] = this.#source(index).stream.hash;
    let at = heap.length;
    heap.push(index);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!this.#isBefore(index, heap[parent] as number)) break;
      heap[at] = heap[parent] as number;
      at = parent;
    }
    heap[at] = index;
  }

  #pop(): number {
    const heap = this.#heap;
    const top = heap[0] as number;
    const last = heap.pop() as number;
    if (heap.length === 0) return top;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && this.#isBefore(heap[child + 1] as number, heap[child] as number)) child++;
      if (!this.#isBefore(heap[child] as number, last)) break;
      heap[at] = heap[child] as number;
      at = child;
    }
    heap[at] = last;
    return top;
  }
}
