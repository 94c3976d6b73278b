/**
 * A leader's uncommitted turns, and the callbacks that wait for their commit. Consistent and synchronous tables use it. Pure.
 * `Slot` identifies a slot of the leader's group.
 *
 * Invariants
 * 1. A turn is committed as a whole, and only after all earlier turns.
 * 2. Waiters are settled once, in the order of their arrival.
 */

import { assert } from "../../base/assert.ts";
import type { SettleHeld, Verdict } from "../../shard/replica/leaderships.ts";

/** No write runs while this many bytes are uncommitted. */
export const MAX_UNCOMMITTED_BYTES = 16 * 1024 * 1024;
/** Beyond this many turns, the last one also takes later entries. Expiry goes on logging while nothing is committed. */
const MAX_TURNS = 4096;

interface Batch<Slot> {
  /** Counts the queue's turns. Infinity until the turn is sealed. */
  turn: number;
  readonly ends: Map<Slot, number>;
  /** The slots in which this turn's entries are not known to be committed. */
  readonly missing: Slot[];
  readonly sinceMs: number;
  entryCount: number;
  sizeBytes: number;
  waiters: SettleHeld[];
}

/** Gets a committed turn's last index in each slot, and returns the verdict for the turn's waiters. */
export type JudgeTurn<Slot> = (ends: ReadonlyMap<Slot, number>) => Exclude<Verdict, "lost">;

export class CommitQueue<Slot = number> {
  entryCount = 0;
  sizeBytes = 0;
  /** The number of the last sealed turn. */
  lastTurn = 0;
  readonly #batches: Batch<Slot>[] = [];
  /** The batch of the current turn, until that turn is written to the log. */
  #open: Batch<Slot> | undefined;
  /** The waiters whose entries are committed. `releaseReady` settles them. */
  #ready: SettleHeld[] = [];

  get isCommitted(): boolean {
    return this.#batches.length === 0;
  }

  get hasReady(): boolean {
    return this.#ready.length > 0;
  }

  get isEmpty(): boolean {
    return this.isCommitted && !this.hasReady;
  }

  /** Whether the current turn has added entries. */
  get isOpen(): boolean {
    return this.#open !== undefined;
  }

  /** The number of the oldest uncommitted turn. Infinity if there is none, or if it is the current turn. */
  get firstTurn(): number {
    return this.#batches[0]?.turn ?? Number.POSITIVE_INFINITY;
  }

  /** When the oldest uncommitted turn began. */
  get sinceMs(): number | undefined {
    return this.#batches[0]?.sinceMs;
  }

  add(entry: { readonly slot: Slot; readonly index: number }, sizeBytes: number, nowMs: () => number): void {
    this.#open ??= this.#openBatch(nowMs());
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

  /**
   * Closes the batch of the turn that has ended. Returns the turn's last index in each slot, or undefined if it wrote nothing.
   * @param undo for a turn that could not be logged. It returns the index at which a slot's log ends instead.
   */
  seal(undo?: (slot: Slot) => number): ReadonlyMap<Slot, number> | undefined {
    const open = this.#open;
    if (open === undefined) return undefined;
    this.#open = undefined;
    open.turn = ++this.lastTurn;
    if (undo !== undefined) for (const slot of open.missing) open.ends.set(slot, undo(slot));
    return open.ends;
  }

  /** Whether an uncommitted turn has entries of the slot. */
  has(slot: Slot): boolean {
    return this.#batches.some(({ ends }) => ends.has(slot));
  }

  /** Registers a waiter for the commit of all entries added so far. */
  wait(settle: SettleHeld): void {
    (this.#batches.at(-1)?.waiters ?? this.#ready).push(settle);
  }

  /** Returns an end of the oldest sealed turn that fails `isCommitted`. It changes nothing. */
  findMissing(isCommitted: (slot: Slot, index: number) => boolean): { slot: Slot; index: number } | undefined {
    const [batch] = this.#batches;
    if (batch === undefined || batch === this.#open) return undefined;
    const slot = batch.missing.findLast((one) => !isCommitted(one, batch.ends.get(one) as number));
    return slot === undefined ? undefined : { slot, index: batch.ends.get(slot) as number };
  }

  /** Removes the oldest turn if all its ends pass `isCommitted`, and returns its last index in each slot. */
  takeCommitted(
    isCommitted: (slot: Slot, index: number) => boolean,
    judge?: JudgeTurn<Slot>,
  ): ReadonlyMap<Slot, number> | undefined {
    const [batch] = this.#batches;
    if (batch === undefined || batch === this.#open) return undefined;
    const { ends, missing } = batch;
    for (let slot = missing.at(-1); slot !== undefined; slot = missing.at(-1)) {
      if (!isCommitted(slot, ends.get(slot) as number)) return undefined;
      missing.pop();
    }
    this.#batches.shift();
    this.entryCount -= batch.entryCount;
    this.sizeBytes -= batch.sizeBytes;
    assert(this.isCommitted === (this.entryCount === 0), "entries are counted until their turn is committed");
    const isShort = judge?.(ends) === "short";
    for (const settle of batch.waiters)
      this.#ready.push(isShort ? (verdict) => settle(verdict === "kept" ? "short" : verdict) : settle);
    return ends;
  }

  /** Settles the waiters whose entries are committed. */
  releaseReady(): void {
    const ready = this.#ready;
    this.#ready = [];
    for (const settle of ready) settle("kept");
  }

  /** Settles every waiter now. The uncommitted turns stay in the queue. */
  settleAll(verdict: Verdict): void {
    const waiters = [...this.#ready.splice(0), ...this.#batches.flatMap((batch) => batch.waiters.splice(0))];
    for (const settle of waiters) settle(verdict);
  }

  #openBatch(sinceMs: number): Batch<Slot> {
    const turn = Number.POSITIVE_INFINITY;
    if (this.#batches.length < MAX_TURNS)
      this.#batches.push({ turn, ends: new Map(), missing: [], sinceMs, entryCount: 0, sizeBytes: 0, waiters: [] });
    const batch = this.#batches.at(-1) as Batch<Slot>;
    batch.turn = turn;
    return batch;
  }
}
