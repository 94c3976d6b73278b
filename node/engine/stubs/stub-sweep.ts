/**
 * Reads the stored records and heads of the slots that lack stubs, one slot at a time, and gives each record its stub.
 * The sweep is urgent, because writes saturate the disk until it ends. Only its shares of the disk and of the thread limit it.
 *
 * Invariants
 * 1. A slice is stored only if the slot has finished no flush since its iterator was opened. Otherwise a newer value may have been
 *    flushed and evicted meanwhile, so the slice is read again.
 * 2. A slice is discarded if the slot is in doubt, or has lost the stubs for which it was read.
 * 3. The position is kept in the slot's stubs, so a sweep may stop after any step, and continues there.
 */

import type { Pace } from "../../base/time/pace.ts";
import { type BackgroundDeps, DAMAGE_PAUSE_MS, keyBehind } from "../background-rounds.ts";
import { chooseReadAhead } from "../cleanup/sweep-budget.ts";
import { KEYSPACES, keyspacesRange, recordKeyOffset, saltedHashOf } from "../format/key-codec.ts";
import { wholeRecordBytes } from "../long-records/head.ts";
import type { SlotSpace } from "../slot-space.ts";
import { isStoreDamage, type StoreEntry, type StoreIterator } from "../store/store.ts";
import type { SlotStubs } from "./slot-stubs.ts";

/** The limits of one read. Storing its stubs takes about half a millisecond. */
const STEP_RECORDS = 2048;
const STEP_BYTES = 1024 * 1024;
/** How long a slot is skipped after a failed read, or after its stubs have run out of memory. */
const PAUSE_MS = 2000;

/** An iterator, and the state of its slot when it was opened. `from` is the key at which it continues. */
interface Reader {
  readonly iterator: StoreIterator;
  readonly settleCount: number;
  /** Where the slot's records continue after the iterator's range, or undefined if there are no more. */
  readonly next: Buffer | undefined;
  from: Buffer;
}

interface Run {
  readonly space: SlotSpace;
  readonly stubs: SlotStubs;
  reader: Reader | undefined;
}

export class StubSweep {
  readonly #deps: BackgroundDeps;
  readonly #pace: Pace;
  /** When a slot may be swept again, in monotonic ms. */
  readonly #pausedUntilMs = new WeakMap<SlotSpace, number>();
  #run: Run | undefined;

  constructor(deps: BackgroundDeps, pace: Pace) {
    this.#deps = deps;
    this.#pace = pace;
  }

  get isRunning(): boolean {
    return this.#run !== undefined;
  }

  /** Starts on the next slot that needs a sweep, unless a sweep is running. */
  choose(): void {
    if (this.#run !== undefined) return;
    const { cache, clock, spaces } = this.#deps;
    for (const space of spaces()) {
      if (space.stubs === undefined || !cache.stubs.needsSweep(space)) continue;
      if ((this.#pausedUntilMs.get(space) ?? 0) > clock.monotonicMs()) continue;
      this.#run = { space, stubs: space.stubs, reader: undefined };
      return;
    }
  }

  /** Sweeps one slice, and returns its number of records. Rejects with the store's errors. */
  async step(): Promise<number> {
    const run = this.#run;
    if (run === undefined) return 0;
    const from = this.#findPosition(run);
    if (from === undefined) {
      await this.close();
      this.choose();
      return 0;
    }
    try {
      return await this.#sweepSlice(run, from);
    } catch (error) {
      await this.#pause(run, isStoreDamage(error) ? DAMAGE_PAUSE_MS : PAUSE_MS);
      throw error;
    }
  }

  async close(): Promise<void> {
    const reader = this.#run?.reader;
    this.#run = undefined;
    await reader?.iterator.close();
  }

  /** Returns the key at which the run continues, or undefined if it must end. */
  #findPosition({ space, stubs }: Run): Buffer | undefined {
    const isWanted = space.stubs === stubs && this.#deps.cache.stubs.demand.wantsSweep(space.table);
    return isWanted && !space.isInDoubt ? stubs.sweepFrom : undefined;
  }

  async #sweepSlice(run: Run, from: Buffer): Promise<number> {
    const { space, stubs } = run;
    this.#pace.chargeTo(space.table);
    let { reader } = run;
    if (reader?.settleCount !== space.settleCount || reader.from !== from) {
      const old = reader;
      reader = this.#open(space, from);
      run.reader = reader;
      await old?.iterator.close();
    }
    const entries = await this.#deps.reads.awaitRange("expiry", reader.iterator.next(STEP_RECORDS, STEP_BYTES));
    if (this.#pace.isOver()) await this.#pace.nextSlice();
    if (this.#findPosition(run) !== from || reader.settleCount !== space.settleCount) return entries.length;
    const last = entries.at(-1);
    if (!entries.every((entry) => putStub(stubs, entry))) await this.#pause(run, PAUSE_MS);
    else if (last === undefined) stubs.sweepFrom = space.databases && reader.next;
    else stubs.sweepFrom = reader.from = keyBehind(last.key);
    return entries.length;
  }

  /** Key space 0 is stored apart from the others, so an iterator covers either that one or the rest. */
  #open({ generation, settleCount, sizeBytes }: SlotSpace, from: Buffer): Reader {
    const rest = keyspacesRange(generation, 1, KEYSPACES);
    const isFirst = from.compare(rest.gte) < 0;
    const { lt } = isFirst ? keyspacesRange(generation, 0, 1) : rest;
    const iterator = this.#deps.store.iterate({ gte: from, lt, readAheadBytes: chooseReadAhead(sizeBytes, 1) });
    return { iterator, settleCount, from, next: isFirst ? rest.gte : undefined };
  }

  async #pause({ space }: Run, pauseMs: number): Promise<void> {
    this.#pausedUntilMs.set(space, this.#deps.clock.monotonicMs() + pauseMs);
    await this.close();
  }
}

function putStub(stubs: SlotStubs, { key, value }: StoreEntry): boolean {
  const name = { buf: key, start: recordKeyOffset(key), end: key.length };
  return stubs.put(saltedHashOf(key), name, {
    buf: value,
    start: 0,
    sizeBytes: wholeRecordBytes(value, 0, value.length),
  });
}
