/**
 * One sweep of a slot: reads its stored records and heads in order, and has the expired ones removed without another read.
 * In an approximate slot, it also surveys the records (counts/approximation.ts), and counts them if needed (counts/recount.ts).
 *
 *   exact slot:        counting ─► reading ◄─► retrying        Counting ends the sweep if too few records are due.
 *   approximate slot:  opening ──►    └─► ended
 *
 * Invariants
 * 1. A record that was read is trusted only until the slot's next flush, and a cached record always wins.
 * 2. A count reads one snapshot. Any other sweep reopens its iterator after each flush, and so keeps no old files on the disk.
 * 3. A sweep ends without a result if the slot is dropped, emptied, replaced or rolled back.
 */

import { assert, present, unreachable } from "../../base/assert.ts";
import type { Pace } from "../../base/time/pace.ts";
import { type BackgroundDeps, keyBehind } from "../background-rounds.ts";
import { type Approximation, isGuardedRecord, isLongRecord, RecordSurvey } from "../counts/approximation.ts";
import { mayRecount, Recount } from "../counts/recount.ts";
import {
  expiryKey,
  type Generation,
  KEYSPACES,
  keyspacesRange,
  recordKeyOffset,
  saltedHashOf,
} from "../format/key-codec.ts";
import { endsWithLastField, isRecordExpired, recordDueMs } from "../format/record-format.ts";
import { wholeRecordBytes } from "../long-records/head.ts";
import type { SlotSpace } from "../slot-space.ts";
import { sliceKey } from "../store/range-slice.ts";
import type { StoreEntry, StoreIterator, StoreRange } from "../store/store.ts";
import type { Expirer } from "./expirer.ts";
import { sizeOfPage, storedPagesRange } from "./size-check.ts";
import type { SweepStep } from "./sweep-budget.ts";
import type { SweepCredit } from "./sweep-credit.ts";

/** The limits of one read. It is short, because iterators share a thread with the flushes' batches. */
const STEP_RECORDS = 1024;
const STEP_BYTES = 1024 * 1024;
/** A sweep costs as much as one point read for each this many bytes on a cloud's disk, and for each this many records in CPU. */
const POINT_READ = { sizeBytes: 42_000, records: 64 };
/** The entries of the expiry index that one step counts. */
const COUNTED_ENTRIES = 4096;
const NO_KEY = { buf: Buffer.alloc(0), start: 0, end: 0 };
const EMPTY_STEP: SweepStep = { readCount: 0, readBytes: 0, expiredCount: 0 };

export interface SweepDeps extends BackgroundDeps {
  readonly expirer: Expirer;
  /** Runs `work` while no flush is running (`StoreLock.runAlone`). */
  readonly runAlone: (work: () => Promise<void>) => Promise<void>;
  /** See `Flusher.relief`. */
  readonly relief: () => Promise<void> | undefined;
  /** Whether the disk is too full to keep the files of a snapshot. */
  readonly isDiskLow: () => boolean;
}

interface SweepOptions {
  readonly pace: Pace;
  readonly credit: SweepCredit;
  /** The slot's time up to which an earlier sweep has removed its expired records. */
  readonly sweptUpToMs: number;
  readonly readAheadBytes?: number | undefined;
}

/** `needless`: point reads cost less than the sweep. `stale`: the slot's records were replaced (invariant 3). */
export type SweepOutcome = "finished" | "needless" | "stale";

type Phase =
  /** Counts the due entries of the expiry index from `gte` on. The sweep pays if there are `missingCount` more. */
  | { readonly kind: "counting"; readonly gte: Buffer; readonly missingCount: number }
  /** Starts the survey of an approximate slot. */
  | { readonly kind: "opening"; readonly approximation: Approximation }
  | { readonly kind: "reading" }
  /** Repeats the removal of `due`, which a lasting transaction has interrupted. */
  | { readonly kind: "retrying"; readonly due: readonly StoreEntry[] }
  | { readonly kind: "ended"; readonly outcome: SweepOutcome };

/** A key range that is left to read. `settleCount` is the slot's when the iterator was opened. */
interface Part {
  range: StoreRange;
  readonly hasPages: boolean;
  reader: { readonly iterator: StoreIterator; readonly settleCount: number } | undefined;
}

export class SlotSweep {
  readonly space: SlotSpace;
  /** The slot's time at the start. A finished sweep has seen every stored record that had expired by then. */
  readonly fromMs: number;
  readonly #deps: SweepDeps;
  readonly #pace: Pace;
  readonly #credit: SweepCredit;
  readonly #generation: Generation;
  readonly #approximation: Approximation | undefined;
  readonly #parts: Part[];
  #survey: RecordSurvey | undefined;
  #recount: Recount | undefined;
  #phase: Phase;

  /** The sweep must be closed. */
  constructor(space: SlotSpace, { pace, credit, sweptUpToMs, readAheadBytes }: SweepOptions, deps: SweepDeps) {
    this.space = space;
    this.fromMs = space.nowMs;
    this.#deps = deps;
    this.#pace = pace;
    this.#credit = credit;
    this.#generation = space.generation;
    this.#approximation = space.approximation;
    const ranges = [keyspacesRange(space.generation, 0, 1), keyspacesRange(space.generation, 1, KEYSPACES)];
    if (space.databases === undefined && space.approximation === undefined) ranges.pop();
    this.#parts = ranges.map((range) => ({ range: { ...range, readAheadBytes }, hasPages: false, reader: undefined }));
    this.#phase = firstPhase(space, sweptUpToMs);
  }

  /** Undefined while the sweep has further steps. */
  get outcome(): SweepOutcome | undefined {
    if (this.#isStale) return "stale";
    return this.#phase.kind === "ended" ? this.#phase.outcome : undefined;
  }

  get #isStale(): boolean {
    const { space } = this;
    return space.isDropped || space.generation !== this.#generation || space.approximation !== this.#approximation;
  }

  /** Does the next step of the current phase. Rejects with the store's errors. */
  async step(): Promise<SweepStep> {
    const phase = this.#phase;
    assert(phase.kind !== "ended", "a sweep has no steps after its end");
    // A lasting transaction forbids removals. It may also have a copy of the slot's counts, and would undo their correction.
    if (this.#isStale || this.space.lastingCount > 0) return EMPTY_STEP;
    switch (phase.kind) {
      case "counting":
        this.#phase = await this.#countDue(phase.gte, phase.missingCount);
        return EMPTY_STEP;
      case "opening":
        await this.#beginSurvey(phase.approximation);
        this.#phase = { kind: "reading" };
        return await this.step();
      case "reading":
        return await this.#sweepNext();
      case "retrying":
        return { ...EMPTY_STEP, expiredCount: await this.#remove(phase.due, -1) };
      default:
        return unreachable(phase);
    }
  }

  /** Counts further due entries of the expiry index, and returns the next phase. */
  async #countDue(gte: Buffer, missingCount: number): Promise<Phase> {
    const { reads, store } = this.#deps;
    const lt = expiryKey(this.#generation, { expireAtMs: this.fromMs + 1, hash: 0 }, NO_KEY);
    const limit = Math.min(COUNTED_ENTRIES, missingCount);
    const read = { gte, lt, limit, maxBytes: 64 * COUNTED_ENTRIES, isReverse: false };
    const slice = present((await reads.awaitRange("expiry", store.readRanges([read])))[0], "the slice of a range");
    if (slice.count >= missingCount) return { kind: "reading" };
    if (slice.isEnd) return { kind: "ended", outcome: "needless" };
    return {
      kind: "counting",
      gte: keyBehind(sliceKey(slice, slice.count - 1)),
      missingCount: missingCount - slice.count,
    };
  }

  /** Reads the next records, and removes the expired ones. */
  async #sweepNext(): Promise<SweepStep> {
    const [part] = this.#parts;
    if (part === undefined) {
      this.#finish();
      return EMPTY_STEP;
    }
    if (this.#recount !== undefined && this.#deps.isDiskLow()) this.#recount = undefined;
    const { entries, settleCount } = await this.#readNext(part);
    const due = part.hasPages ? this.#countPages(entries) : this.#inspect(entries);
    const readBytes = entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    const isPaid = due.length > 0 && this.#credit.pay(due, entries.length);
    const expiredCount = await this.#remove(due, settleCount, isPaid);
    return { readCount: entries.length, readBytes, expiredCount, isPaid };
  }

  async close(): Promise<void> {
    if (this.#approximation !== undefined) this.#approximation.survey = undefined;
    await Promise.all(this.#parts.splice(0).map(({ reader }) => reader?.iterator.close()));
  }

  /** Starts the survey, and opens the snapshot of a count, at a moment when no batch of the slot is in flight. */
  async #beginSurvey(approximation: Approximation): Promise<void> {
    const begin = async (): Promise<void> => {
      this.#survey = approximation.survey = new RecordSurvey();
      // Records outside key space 0 that are flushed later enter the survey then.
      if (this.space.flushed.databases === undefined) this.#parts.pop();
      if (!this.#isStale && mayRecount(this.space) && !this.#deps.isDiskLow()) await this.#openSnapshot();
    };
    // The garbage collector deletes pages outside the slot's flushes, so a count of the pages must exclude it too.
    const isQuiet = this.space.frozen === undefined && this.space.flushed.isSizeVerified === true;
    await (isQuiet ? begin() : this.#deps.runAlone(begin));
  }

  async #openSnapshot(): Promise<void> {
    const { store } = this.#deps;
    const { flushed, settleCount } = this.space;
    assert(
      this.#parts.every(({ reader }) => reader === undefined),
      "a count reads nothing outside its snapshot",
    );
    this.#recount = new Recount(flushed);
    if (flushed.isSizeVerified !== true) {
      this.#recount.pageBytes = 0;
      if (flushed.nextTreeId > 1)
        this.#parts.push({ range: storedPagesRange(flushed), hasPages: true, reader: undefined });
    }
    const snapshot = store.snapshot();
    try {
      for (const part of this.#parts) part.reader = { iterator: store.iterate(part.range, snapshot), settleCount };
    } finally {
      await snapshot.close();
    }
  }

  async #readNext(part: Part): Promise<{ readonly entries: readonly StoreEntry[]; readonly settleCount: number }> {
    if (this.#recount === undefined && part.reader?.settleCount !== this.space.settleCount) {
      const old = part.reader;
      part.reader = { iterator: this.#deps.store.iterate(part.range), settleCount: this.space.settleCount };
      await old?.iterator.close();
    }
    const { iterator, settleCount } = present(part.reader, "an open iterator");
    const entries = await this.#read(iterator, STEP_BYTES);
    const last = entries.at(-1);
    if (last !== undefined) part.range = { ...part.range, gte: keyBehind(last.key) };
    else {
      this.#parts.shift();
      await iterator.close();
    }
    return { entries, settleCount };
  }

  async #read(iterator: StoreIterator, maxBytes?: number): Promise<readonly StoreEntry[]> {
    const entries = await this.#deps.reads.awaitRange("expiry", iterator.next(STEP_RECORDS, maxBytes));
    if (this.#pace.isOver()) await this.#pace.nextSlice();
    return entries;
  }

  #countPages(entries: readonly StoreEntry[]): readonly StoreEntry[] {
    const recount = this.#recount;
    if (recount !== undefined)
      for (const entry of entries) recount.pageBytes = (recount.pageBytes ?? 0) + sizeOfPage(entry);
    return [];
  }

  /** Counts and surveys the records, and returns those that are due. */
  #inspect(entries: readonly StoreEntry[]): readonly StoreEntry[] {
    const { nowMs } = this.space;
    const isEnabled = this.#deps.expirer.mayRemove(this.space);
    for (const entry of this.#survey === undefined ? [] : entries) {
      const { key, value } = entry;
      this.#recount?.add(entry);
      // An expired key is about to be removed. The removal of a hash's fields may be postponed, so their expiry still counts.
      const isGone = isEnabled && isRecordExpired(value, 0, nowMs) && !endsWithLastField(value, 0);
      this.#survey?.note({
        hash: saltedHashOf(key),
        isGuarded: isGuardedRecord(value, 0),
        isLong: isLongRecord(wholeRecordBytes(value, 0, value.length)),
        dueMs: isGone ? 0 : recordDueMs(value, 0),
      });
    }
    return isEnabled ? entries.filter((entry) => this.#isDue(entry)) : [];
  }

  #isDue({ value }: StoreEntry): boolean {
    const dueMs = recordDueMs(value, 0);
    return dueMs !== 0 && dueMs <= this.space.nowMs;
  }

  /** Removes due records, which were read at the slot's `settleCount`. Returns their number. */
  async #remove(found: readonly StoreEntry[], settleCount: number, isPaid = false): Promise<number> {
    if (found.length === 0 || this.#isStale) return 0;
    const { space } = this;
    if (!isPaid) await this.#deps.relief();
    const scanned = settleCount === space.settleCount ? { due: found, settleCount } : await this.#reread(found);
    if (this.#isStale) return 0;
    const keys = scanned.due.map(({ key, value }) => {
      const name = { buf: key, start: recordKeyOffset(key), end: key.length };
      return expiryKey(this.#generation, { expireAtMs: recordDueMs(value, 0), hash: saltedHashOf(key) }, name);
    });
    const values = scanned.due.map(({ value }) => value);
    const isDone = await this.#deps.expirer.removeScanned(space, { ...scanned, keys, values }, this.#pace);
    this.#phase = isDone ? { kind: "reading" } : { kind: "retrying", due: found };
    return isDone ? keys.length : 0;
  }

  /** Reads the key range of `found` again, from the page cache, and returns its due records. */
  async #reread(found: readonly StoreEntry[]): Promise<{ due: readonly StoreEntry[]; settleCount: number }> {
    const { settleCount } = this.space;
    const range = { gte: (found[0] as StoreEntry).key, lt: keyBehind((found.at(-1) as StoreEntry).key) };
    const iterator = this.#deps.store.iterate(range);
    const due: StoreEntry[] = [];
    try {
      for (let entries = await this.#read(iterator); ; entries = await this.#read(iterator)) {
        due.push(...entries.filter((entry) => this.#isDue(entry)));
        if (entries.length < STEP_RECORDS) return { due, settleCount };
      }
    } finally {
      await iterator.close();
    }
  }

  #finish(): void {
    const { space } = this;
    assert(!this.#isStale && space.lastingCount === 0, "a sweep's result applies only to the slot that it has read");
    this.#phase = { kind: "ended", outcome: "finished" };
    if (this.#approximation === undefined || this.#survey === undefined) return;
    this.#approximation.adopt(this.#survey);
    space.nextExpiryMs = this.#survey.earliestExpiryMs;
    this.#recount?.correct(space);
    if (space.appliedIndex > 0) this.#deps.cache.dirty.enqueue(space);
  }
}

function firstPhase(space: SlotSpace, sweptUpToMs: number): Phase {
  const { approximation, generation, sizeBytes, keyCount } = space;
  if (approximation !== undefined) return { kind: "opening", approximation };
  const expireAtMs = Math.max(Math.min(space.nextExpiryMs, space.searchedExpiryMs), sweptUpToMs + 1);
  const missingCount = Math.max(1, Math.ceil(sizeBytes / POINT_READ.sizeBytes + keyCount / POINT_READ.records));
  return { kind: "counting", gte: expiryKey(generation, { expireAtMs, hash: 0 }, NO_KEY), missingCount };
}
