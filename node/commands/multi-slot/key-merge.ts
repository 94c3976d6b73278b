/**
 * Merges sorted keys from several sources into one page of results.
 * A source is a slot or a leader node, and returns its keys in batches (`KeyPiece`).
 * Pure: the merge is a generator that yields requests and receives their answers.
 *
 * Invariants
 * 1. The result is a `KeyPiece` too, with all sources' keys up to its position `next`. So one merge can be a source of another.
 * 2. A source is first asked for about its expected share of the page. Each further request asks for twice as many keys.
 * 3. The slots of a Range table are read one after the other. A slot is not read if earlier slots fill the page.
 * 4. The merge handles a bounded number of keys between two yields.
 */

import type { SlotLayout } from "../../meta/slot.ts";
import type { KeyRanges } from "../../meta/tables/key-ranges.ts";
import type { WorkingMemory } from "../../resp/working-memory.ts";
import { KeyList } from "../keys/key-list.ts";
import { type KeyPiece, LEADER_PIECE, type PieceRequest, SLOT_PIECE } from "../keys/key-piece.ts";
import { END, type KeySearch, searchFrom } from "../keys/key-search.ts";

/** Limits one step of a merge, after which other work may run: the keys and bytes that it handles, and the slots that it reads. */
const STEP = { keys: 2048, bytes: 1024 * 1024, slots: 128 };
/** In a merge of 64 or more slots, the first request to each slot asks for at most this many keys. One step then covers 64 slots. */
const FIRST_SLOT_KEYS = STEP.keys / 64;
/** The total number of keys that a merge may read ahead. It is divided among the slots, but each slot gets at least four. */
const READ_AHEAD_KEYS = 65_536;

export interface MergeRequest extends PieceRequest {
  readonly memory: WorkingMemory;
  readonly layout: SlotLayout;
  /** The page ends early once its keys reach this size. */
  readonly maxBytes?: number;
}

export interface PieceQuestion extends PieceRequest {
  /** The slots to read: a single slot, or the slots of one leader. */
  readonly slots: readonly number[];
}

/**
 * A generator that merges sorted keys from several slots or leaders. It yields a list of requests for more keys.
 * The caller resumes it with one answer per request, in the same order. An empty list only lets the caller pause.
 */
export type KeyMerge = Generator<readonly PieceQuestion[], KeyPiece<KeyList>, readonly KeyPiece[]>;

/** Merges the keys of single slots. @param slots in the order that `slotsOfSearch` returns. */
export function mergeSlots(request: MergeRequest, slots: readonly number[]): KeyMerge {
  const atOnce = request.layout.ranges === undefined ? Math.max(1, slots.length) : 1;
  const mostKeys = Math.min(SLOT_PIECE.keys, Math.max(4, Math.floor(READ_AHEAD_KEYS / atOnce)));
  const mostAtFirst = Math.min(mostKeys, Math.max(FIRST_SLOT_KEYS, Math.floor(STEP.keys / atOnce)));
  // Ask each slot for its expected number of keys plus three standard deviations.
  // Keys are spread randomly over the slots, so a second request is rarely needed.
  const firstCount = (share: number) => Math.min(mostAtFirst, Math.ceil(share + 3 * Math.sqrt(share)) + 2);
  const shares = slots.map((slot) => [slot]);
  return new Merge(request, shares, { firstCount, mostKeys, areSlots: true }).run();
}

/**
 * Merges the keys of several leaders.
 * @param shares the slots, grouped by leader. In a Range table, each group holds adjacent slots, in the order of the search.
 */
export function mergeLeaders(request: MergeRequest, shares: readonly (readonly number[])[]): KeyMerge {
  const firstCount = (share: number) => Math.min(LEADER_PIECE.keys, Math.ceil(2 * share) + 32);
  return new Merge(request, shares, { firstCount, mostKeys: LEADER_PIECE.keys, areSlots: false }).run();
}

interface Sizing {
  /** Returns the size of the first request to a source that is expected to contribute `share` keys to the page. */
  readonly firstCount: (share: number) => number;
  readonly mostKeys: number;
  /**
   * Whether the merge reads from single slots instead of from leader nodes.
   * A slot is read within the merge's own step, and a request's `count` limits how many keys the slot examines.
   * For a leader, `count` limits how many keys it returns.
   */
  readonly areSlots: boolean;
}

class Source {
  readonly slots: readonly number[];
  /** The keys from `at` on are not merged yet. */
  keys: readonly string[] = [];
  at = 0;
  /** The position at which the source's next piece begins. Undefined after its last piece. */
  next: string | undefined;
  /** The source's sort key in the heap. None of its remaining keys comes before this position. */
  head: string;
  /** The number of keys in the latest request to this source. 0 before the first request. */
  askedCount = 0;
  isQueued = false;

  constructor(slots: readonly number[], start: string) {
    this.slots = slots;
    this.next = start;
    this.head = start;
  }
}

class Merge {
  readonly #request: MergeRequest;
  readonly #sizing: Sizing;
  readonly #keys: KeyList;
  /** A binary heap of the sources. On top is the source whose `head` comes first in the order of the search. */
  readonly #heap: Source[];
  /** The sources that are running low on keys, and will be asked for more next. A merge of a Range table does not use this queue. */
  readonly #queue: Source[];
  readonly #areRanges: boolean;
  readonly #slotCount: number;
  #skippedCount = 0;

  constructor(request: MergeRequest, shares: readonly (readonly number[])[], sizing: Sizing) {
    const { search, layout } = request;
    this.#request = request;
    this.#sizing = sizing;
    this.#keys = new KeyList(request.memory);
    this.#areRanges = layout.ranges !== undefined;
    this.#slotCount = shares.reduce((sum, { length }) => sum + length, 0);
    // The sources are already sorted by their start positions, so the array is a valid heap.
    this.#heap = shares.map((slots) => new Source(slots, startOf(search, layout.ranges, slots[0] as number)));
    this.#queue = this.#areRanges ? [] : [...this.#heap];
    for (const source of this.#queue) source.isQueued = true;
  }

  *run(): KeyMerge {
    const keys = this.#keys;
    const { count, maxSkipped, maxBytes = Number.POSITIVE_INFINITY } = this.#request;
    let [stepCount, stepBytes] = [0, 0];
    let last: string | undefined;
    let top = this.#findTop();
    for (; top !== undefined && keys.count < count && keys.sizeBytes < maxBytes; top = this.#findTop()) {
      const key = top.keys[top.at];
      if (key !== undefined && stepCount < STEP.keys && stepBytes < STEP.bytes) {
        keys.push(key);
        last = key;
        top.at++;
        this.#queueIfLow(top);
        stepCount++;
        stepBytes += key.length;
        continue;
      }
      if (key !== undefined) yield [];
      // End the page once too many keys were skipped, unless the top source has never been read.
      // Such a source is still at the start position,
      // so the next page would start there again and the scan would make no progress.
      else if (this.#skippedCount >= maxSkipped && (this.#areRanges || top.askedCount > 0)) break;
      else yield* this.#ask(this.#areRanges ? [top] : this.#takeQueued());
      [stepCount, stepBytes] = [0, 0];
    }
    return { keys, next: top && findNext(this.#request.search, top.head, last), skippedCount: this.#skippedCount };
  }

  *#ask(sources: readonly Source[]): Generator<readonly PieceQuestion[], void, readonly KeyPiece[]> {
    const { search } = this.#request;
    const maxSkipped = Math.max(1, this.#request.maxSkipped - this.#skippedCount);
    for (const source of sources) source.askedCount = this.#countFor(source);
    const pieces = yield sources.map(({ slots, next, askedCount: count }) => ({
      slots,
      count,
      maxSkipped,
      search: searchFrom(search, next as string),
    }));
    for (const [index, source] of sources.entries()) {
      const { keys, next, skippedCount } = pieces[index] as KeyPiece;
      source.keys = source.at < source.keys.length ? source.keys.slice(source.at).concat(keys) : keys;
      source.at = 0;
      source.next = next;
      source.isQueued = false;
      this.#skippedCount += skippedCount;
      this.#queueIfLow(source);
    }
  }

  #countFor({ slots, askedCount }: Source): number {
    const { firstCount, mostKeys, areSlots } = this.#sizing;
    const left = this.#request.count - this.#keys.count;
    if (askedCount > 0) return Math.min(2 * askedCount, mostKeys, areSlots ? mostKeys : left);
    const share = this.#areRanges ? left : (left * slots.length) / this.#slotCount;
    // Ask a slot for one more key than the page needs, to learn whether the search ends with this page.
    return Math.min(firstCount(share), areSlots ? left + 1 : left);
  }

  /** Queues a source for its next request before it runs out of keys, so that one round can refill many sources. */
  #queueIfLow(source: Source): void {
    const isLow = 2 * (source.keys.length - source.at) < source.askedCount;
    if (!isLow || source.isQueued || source.next === undefined || this.#areRanges) return;
    source.isQueued = true;
    this.#queue.push(source);
  }

  #takeQueued(): Source[] {
    const queue = this.#queue;
    if (!this.#sizing.areSlots) return queue.splice(0);
    let count = 0;
    for (let keyCount = 0; count < Math.min(queue.length, STEP.slots) && keyCount < STEP.keys; count++) {
      keyCount += this.#countFor(queue[count] as Source);
    }
    return queue.splice(0, count);
  }

  /**
   * Returns the source that comes first in the merge order. Either it has the next key, or it must be asked for more keys first.
   * The top source's `head` may be outdated, so this updates it and restores the heap until the top is current.
   */
  #findTop(): Source | undefined {
    const heap = this.#heap;
    const { isReverse } = this.#request.search;
    for (let top = heap[0]; top !== undefined; top = heap[0]) {
      const key = top.keys[top.at];
      const head = key === undefined ? top.next : isReverse ? `${key}\0` : key;
      if (head === top.head) return top;
      if (head !== undefined) top.head = head;
      else if (heap.length > 1) heap[0] = heap.pop() as Source;
      else heap.pop();
      siftDown(heap, isReverse);
    }
    return undefined;
  }
}

/**
 * Returns the position at which the next page starts, or undefined if the search is finished.
 * This is normally `head`, the first position that some source has not covered yet.
 * But `head` can point at `last`, the page's last key, if a different source supplied that key.
 * The next page then starts after `last`, so that the key is not returned twice.
 */
function findNext({ low, high, isReverse }: KeySearch, head: string, last: string | undefined): string | undefined {
  if (last === undefined || head !== (isReverse ? `${last}\0` : last)) return head;
  const next = isReverse ? last : `${last}\0`;
  return next === (isReverse ? low : high) ? undefined : next;
}

/** Returns the start position of a source whose first slot is `slot`. */
function startOf({ low, high, isReverse }: KeySearch, ranges: KeyRanges | undefined, slot: number): string {
  const range = ranges?.rangeOf(slot);
  const first = range?.firstKey.toString("latin1") ?? "";
  const end = range?.endKey?.toString("latin1") ?? END;
  if (isReverse) return end < high ? end : high;
  return first > low ? first : low;
}

function siftDown(heap: Source[], isReverse: boolean): void {
  const moved = heap[0];
  if (moved === undefined) return;
  const precedes = (one: Source, other: Source) => (isReverse ? one.head > other.head : one.head < other.head);
  let at = 0;
  for (let child = 1; child < heap.length; child = 2 * at + 1) {
    if (child + 1 < heap.length && precedes(heap[child + 1] as Source, heap[child] as Source)) child++;
    if (!precedes(heap[child] as Source, moved)) break;
    heap[at] = heap[child] as Source;
    at = child;
  }
  heap[at] = moved;
}
