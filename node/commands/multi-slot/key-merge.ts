/**
 * Merges the keys of a search from slots or from leaders, each of which gives its own in order, a piece at a time.
 * Pure: the merge is a generator that yields what to ask, and is given the answers.
 *
 * Invariants
 * 1. Its result is a piece itself: it has all keys of all sources before its `next`. So merges can be stacked.
 * 2. A source is first asked for about its share of the page, and for twice as much each further time.
 * 3. Ranges are asked one after the other, each only once the page has reached it.
 * 4. Between two yields it handles a bounded number of keys.
 */

import type { SlotLayout } from "../../meta/slot.ts";
import type { KeyRanges } from "../../meta/tables/key-ranges.ts";
import { KeyList } from "../keys/key-list.ts";
import { type KeyPiece, LEADER_PIECE, type PieceRequest, SLOT_PIECE } from "../keys/key-piece.ts";
import { END, type KeySearch, searchFrom } from "../keys/key-search.ts";

/** What is asked of slots, or merged, without letting others run in between. */
const STEP = { keys: 2048, bytes: 1024 * 1024, slots: 128 };
/** A first round over 64 slots fits into one step. */
const FIRST_SLOT_KEYS = STEP.keys / 64;
/** What all slots of a merge may have read ahead, but at least four keys each. */
const READ_AHEAD_KEYS = 65_536;

export interface MergeRequest extends PieceRequest {
  readonly layout: SlotLayout;
  /** The page ends early where its keys take this much. */
  readonly maxBytes?: number;
}

export interface PieceQuestion extends PieceRequest {
  /** One slot, or those of a leader. */
  readonly slots: readonly number[];
}

/** Takes the pieces in the order of the questions. Where it yields none, it only lets others run. */
export type KeyMerge = Generator<readonly PieceQuestion[], KeyPiece<KeyList>, readonly KeyPiece[]>;

/** @param slots as `slotsOfSearch` gives them. */
export function mergeSlots(request: MergeRequest, slots: readonly number[]): KeyMerge {
  const atOnce = request.layout.ranges === undefined ? Math.max(1, slots.length) : 1;
  const mostKeys = Math.min(SLOT_PIECE.keys, Math.max(4, Math.floor(READ_AHEAD_KEYS / atOnce)));
  const mostAtFirst = Math.min(mostKeys, Math.max(FIRST_SLOT_KEYS, Math.floor(STEP.keys / atOnce)));
  // Keys fall into slots at random, so three standard deviations above the mean are nearly always enough.
  const firstCount = (share: number) => Math.min(mostAtFirst, Math.ceil(share + 3 * Math.sqrt(share)) + 2);
  const shares = slots.map((slot) => [slot]);
  return new Merge(request, shares, { firstCount, mostKeys, areSlots: true }).run();
}

/** @param shares the slots by leader. In a Range table each is a run of neighbours, in the order of the search. */
export function mergeLeaders(request: MergeRequest, shares: readonly (readonly number[])[]): KeyMerge {
  const firstCount = (share: number) => Math.min(LEADER_PIECE.keys, Math.ceil(2 * share) + 32);
  return new Merge(request, shares, { firstCount, mostKeys: LEADER_PIECE.keys, areSlots: false }).run();
}

interface Sizing {
  /** What to ask at first of a source that is expected to give `share` keys of the page. */
  readonly firstCount: (share: number) => number;
  readonly mostKeys: number;
  /** A slot counts the keys that it looks at, and works within the merge's step. A leader counts the keys that it gives. */
  readonly areSlots: boolean;
}

class Source {
  readonly slots: readonly number[];
  /** The keys from `at` on are not merged yet. */
  keys: readonly string[] = [];
  at = 0;
  /** Where its next piece begins. Undefined after the last. */
  next: string | undefined;
  /** Its place in the heap. Nothing that it has left comes before this position. */
  head: string;
  /** What it was asked for last. 0 before its first piece. */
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
  readonly #keys = new KeyList();
  /** The source with the first `head` is on top. */
  readonly #heap: Source[];
  /** The sources to ask in the next rounds. Ranges are never queued. */
  readonly #queue: Source[];
  readonly #areRanges: boolean;
  readonly #slotCount: number;
  #skippedCount = 0;

  constructor(request: MergeRequest, shares: readonly (readonly number[])[], sizing: Sizing) {
    const { search, layout } = request;
    this.#request = request;
    this.#sizing = sizing;
    this.#areRanges = layout.ranges !== undefined;
    this.#slotCount = shares.reduce((sum, { length }) => sum + length, 0);
    // The starts are equal or in order, so this is a heap already.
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
      // It ends only after it has moved on, which takes a piece of every source that overlaps the start.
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
    // With one key more than the page takes, a slot shows whether the search ends there.
    return Math.min(firstCount(share), areSlots ? left + 1 : left);
  }

  /** A source is asked again before it is empty, so that one round serves many. */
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

  /** The source that has the next key or must be asked for it. Heads are brought up to date only here, on top of the heap. */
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

/** Where a page ends. A source that stopped just before another one's key may still have that key's position as its `head`. */
function findNext({ low, high, isReverse }: KeySearch, head: string, last: string | undefined): string | undefined {
  if (last === undefined || head !== (isReverse ? `${last}\0` : last)) return head;
  const next = isReverse ? last : `${last}\0`;
  return next === (isReverse ? low : high) ? undefined : next;
}

/** The position at which a source begins whose first slot this is. */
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
