/**
 * Overlaps the disk reads of a loop whose lookups are known ahead, such as the fields of an HMGET or the weights of a SORT.
 * It probes the next lookups (engine/transactions/loads.ts), and only once the command has met uncached data.
 */

import { isPauseDue, type Steps } from "../base/steps.ts";
import type { Transaction } from "../engine/transaction.ts";
import { MISS } from "../engine/transaction.ts";
import { lookups } from "./record.ts";

/** About how many reads are started together. */
const WINDOW_READS = 256;
/** A command that starts again after each MISS repeats its work. So its window grows with that work, up to this factor. */
const MAX_GROWTH = 8;

/** The lookups of a loop over the indexes [from, to). */
export interface Lookups {
  readonly tx: Transaction;
  readonly from: number;
  readonly to: number;
  readonly step?: number;
  /** About how many records or leaves one lookup reads. The default is 1. */
  readonly readsEach?: number;
  /** Reads what the loop will read for `index`. It must not write, reply, or move a cursor that the loop relies on. */
  readonly lookUp: (index: number) => void;
}

/** For a loop that cannot use `forEachAhead`. That function shows how to call the methods. */
export class Lookahead {
  readonly #lookups: Lookups;
  #index: number;
  #loadedIndex = -1;

  constructor(planned: Lookups) {
    this.#lookups = planned;
    this.#index = planned.from;
  }

  /** Moves to the loop's next index. Returns whether the loop must run `load` first. */
  moveTo(index: number): boolean {
    this.#index = index;
    return index > this.#loadedIndex && this.#lookups.tx.loads.isPrefetching;
  }

  load(): Steps {
    const indexes = this.#listNext(1);
    this.#loadedIndex = indexes.at(-1) ?? this.#index;
    return this.#lookups.tx.loads.prefetchAll(indexes, (index) => this.#lookUp(index));
  }

  /** If `thrown` is MISS, adds the next lookups to its load. Returns `thrown`, for the caller to rethrow. */
  missAhead(thrown: unknown): unknown {
    if (thrown !== MISS) return thrown;
    const { tx, from, step = 1, readsEach = 1 } = this.#lookups;
    const doneReads = (readsEach * (this.#index - from)) / step;
    for (const index of this.#listNext(Math.min(MAX_GROWTH, 1 + doneReads / WINDOW_READS / 4)))
      tx.loads.probeAfterMiss(() => this.#lookUp(index));
    return thrown;
  }

  /** Runs `work`, which is the loop's body for `index`, and reads ahead for the following indexes. */
  *run<Result>(index: number, work: Steps<Result>): Steps<Result> {
    try {
      if (this.moveTo(index)) yield* this.load();
      return yield* work;
    } catch (thrown) {
      throw this.missAhead(thrown);
    }
  }

  #listNext(windowCount: number): number[] {
    const { to, step = 1, readsEach = 1 } = this.#lookups;
    const length = Math.ceil(Math.min((windowCount * WINDOW_READS) / readsEach, (to - this.#index) / step));
    return Array.from({ length }, (_, i) => this.#index + i * step);
  }

  /** Runs a lookup without counting it as a hit or a miss of the key space. */
  #lookUp(index: number): void {
    const { found, absent } = lookups;
    try {
      this.#lookups.lookUp(index);
    } finally {
      lookups.found = found;
      lookups.absent = absent;
    }
  }
}

/**
 * Calls `visit` for each index, with pauses. `visit` returns its work in bytes (`isPauseDue`), or false to end the loop.
 * Returns whether the loop reached its end.
 */
export function* forEachAhead(planned: Lookups, visit: (index: number) => number | false): Steps<boolean> {
  const { from, to, step = 1 } = planned;
  const ahead = new Lookahead(planned);
  try {
    for (let index = from; index < to; index += step) {
      if (ahead.moveTo(index)) yield* ahead.load();
      const workBytes = visit(index);
      if (workBytes === false) return false;
      if (isPauseDue(workBytes)) yield;
    }
    return true;
  } catch (thrown) {
    throw ahead.missAhead(thrown);
  }
}

/** Calls `visit` for each item, in a command that never runs in steps. `tx` and `lookUp` are as in `Lookups`. */
export function visitAhead<Item>(
  items: readonly Item[],
  { tx, lookUp }: { readonly tx: Transaction; readonly lookUp: (item: Item) => void },
  visit: (item: Item) => void,
): void {
  let index = 0;
  try {
    for (; index < items.length; index++) visit(items[index] as Item);
  } catch (thrown) {
    throw missFrom(thrown, index, { tx, from: 0, to: items.length, lookUp: (next) => lookUp(items[next] as Item) });
  }
}

/** Like `Lookahead.missAhead`, for a loop that has stopped at `index`. */
export function missFrom(thrown: unknown, index: number, planned: Lookups): unknown {
  const ahead = new Lookahead(planned);
  ahead.moveTo(index);
  return ahead.missAhead(thrown);
}
