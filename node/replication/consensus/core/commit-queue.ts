/**
 * An elected leader's uncommitted turns, and the callbacks that wait for their commit. Pure.
 *
 * Invariants
 * 1. A turn is committed as a whole, and only after all earlier turns.
 * 2. Waiters are settled once, in the order of their arrival.
 */

import { assert } from "../../../base/assert.ts";

type Settle = (isKept: boolean) => void;

/** The last index that a turn has written in each slot. */
export type TurnEnds = ReadonlyMap<number, number>;

interface Batch {
  readonly ends: Map<number, number>;
  /** The slots in which this turn's entries are still waiting for a majority. */
  readonly missing: number[];
  readonly sinceMs: number;
  entryCount: number;
  sizeBytes: number;
  waiters: Settle[];
}

export class CommitQueue {
  entryCount = 0;
  sizeBytes = 0;
  readonly #batches: Batch[] = [];
  /** The batch of the current turn, until that turn is written to the log. */
  #open: Batch | undefined;
  /** The waiters whose entries are committed. `releaseReady` settles them. */
  #ready: Settle[] = [];

  get isCommitted(): boolean {
    return this.#batches.length === 0;
  }

  get isEmpty(): boolean {
    return this.isCommitted && this.#ready.length === 0;
  }

  /** When the oldest uncommitted turn began. */
  get sinceMs(): number | undefined {
    return this.#batches[0]?.sinceMs;
  }

  add(entry: { readonly slot: number; readonly index: number }, sizeBytes: number, nowMs: () => number): void {
    if (this.#open === undefined) {
      this.#open = { ends: new Map(), missing: [], sinceMs: nowMs(), entryCount: 0, sizeBytes: 0, waiters: [] };
      this.#batches.push(this.#open);
    }
    const open = this.#open;
    const end = open.ends.get(entry.slot);
    assert(end === undefined || end <= entry.index, "a turn's entries of one slot come in the order of the log");
    if (end === undefined) open.missing.push(entry.slot);
    open.ends.set(entry.slot, entry.index);
    open.entryCount++;
    open.sizeBytes += sizeBytes;
    this.entryCount++;
    this.sizeBytes += sizeBytes;
  }

  /** Closes the batch of the turn that has ended. Returns the turn's last index in each slot, or undefined if it wrote nothing. */
  seal(): TurnEnds | undefined {
    const open = this.#open;
    this.#open = undefined;
    return open?.ends;
  }

  /** Registers a waiter for the commit of all entries added so far. */
  wait(settle: Settle): void {
    (this.#batches.at(-1)?.waiters ?? this.#ready).push(settle);
  }

  /** Removes and returns the oldest turn, if a majority has all its entries. */
  takeCommitted(hasMajority: (slot: number, index: number) => boolean): TurnEnds | undefined {
    const [batch] = this.#batches;
    if (batch === undefined || batch === this.#open) return undefined;
    const { ends, missing } = batch;
    for (let slot = missing.at(-1); slot !== undefined; slot = missing.at(-1)) {
      if (!hasMajority(slot, ends.get(slot) as number)) return undefined;
      missing.pop();
    }
    this.#batches.shift();
    this.entryCount -= batch.entryCount;
    this.sizeBytes -= batch.sizeBytes;
    assert(this.isCommitted === (this.entryCount === 0), "entries are counted until their turn is committed");
    for (const settle of batch.waiters) this.#ready.push(settle);
    return ends;
  }

  /** Settles the waiters whose entries are committed. */
  releaseReady(): void {
    const ready = this.#ready;
    this.#ready = [];
    for (const settle of ready) settle(true);
  }

  /** Calls every waiter now, with success if `isKept` and otherwise with failure. The uncommitted turns stay in the queue. */
  settleAll(isKept: boolean): void {
    const waiters = [...this.#ready.splice(0), ...this.#batches.flatMap((batch) => batch.waiters.splice(0))];
    for (const settle of waiters) settle(isKept);
  }
}
