/**
 * The state of one command's disk reads. Every transaction carries one, and the transactions of one command carry the same.
 * It names the kind of work for which the read queue counts the reads, and the pins that keep what the command misses.
 *
 * A *probe* runs a lookup ahead of time. Its first uncached read ends it, and is added to a load instead of blocking the thread.
 * - A command that runs in one go probes after a MISS. The probed entries are loaded together with the missed one.
 * - A command in steps cannot start again after a MISS, so its own uncached reads block. After the first such read on a remote disk,
 *   it probes before it reads, and shard/long-runs/prefetcher.ts loads the entries between two steps.
 *
 * Invariants
 * 1. A probe only reads, and never changes a command's reply or effect. Probes do not nest.
 * 2. A step ends at its next possible pause after a slow blocking read, or after a probe has found uncached data.
 */

import { assert } from "../../base/assert.ts";
import { requestPause, type Steps } from "../../base/steps.ts";
import type { WorkKind } from "../../base/time/work-kinds.ts";
import type { EntryName } from "../pins/pins.ts";
import type { MissedEntry, ReadPath } from "../reads/read-path.ts";
import { MAX_LOAD_ENTRIES, MISS, type TransactionLoads, WALK_PAGES } from "../transaction.ts";

const MIN_WALK_PAGES = 4;
/** Each round of probes descends one level. A record and two trees need fewer rounds, unless the cache evicts what was loaded. */
const MAX_ROUNDS = 10;

/** Records and pages that are read together. */
export interface Load {
  readonly entries: MissedEntry[];
  reads?: ReadPath;
}

/** What one command in steps has reported about its reads. */
export interface PrefetchState {
  /** How many reads of the command have blocked on a remote disk. */
  slowReadCount: number;
  /** How many trees the command walks side by side. */
  walkCount: number;
  /** The next step waits for `wanted`, but not for `wantedLater`. */
  readonly wanted: Load;
  readonly wantedLater: Load;
}

export interface MissPins {
  /** Pins an entry that is about to be loaded. */
  pinMissed(entry: EntryName): void;
}

export class Loads implements TransactionLoads {
  readonly kind: WorkKind;
  readonly pins: MissPins | undefined;
  /** The load of the MISS that is being thrown. */
  missed: Load | undefined;
  hasStepBlocked = false;
  /** The load to which the running probe adds. */
  #probed: Load | undefined;
  /** Set while a step runs. */
  #step: PrefetchState | undefined;

  constructor(kind: WorkKind = "command", pins?: MissPins) {
    this.kind = kind;
    this.pins = pins;
  }

  get isProbing(): boolean {
    return this.#probed !== undefined;
  }

  get isPrefetching(): boolean {
    return this.#step !== undefined && this.#step.slowReadCount > 0 && this.#probed === undefined;
  }

  get walkPageLimit(): number {
    return Math.max(MIN_WALK_PAGES, Math.min(WALK_PAGES, Math.floor((4 * WALK_PAGES) / (this.#step?.walkCount ?? 1))));
  }

  /** Runs one step of the command, whose probes report to `state`. */
  runStep<Result>(state: PrefetchState, step: () => Result): Result {
    assert(this.#step === undefined, "a command runs one step at a time");
    this.#step = state;
    try {
      return step();
    } finally {
      this.#step = undefined;
      this.hasStepBlocked = false;
    }
  }

  expectWalks(count: number): void {
    if (this.#step !== undefined) this.#step.walkCount = count;
  }

  prefetch(lookUp: () => void): boolean {
    const isMissing = this.#step !== undefined && this.#probe(this.#step.wanted, lookUp);
    if (isMissing) requestPause();
    return isMissing;
  }

  prefetchWalk(pageCount: number, missNext: (pageCount: number) => void): void {
    this.prefetch(() => missNext(Math.ceil(pageCount / 2)));
    if (this.#step !== undefined) this.#probe(this.#step.wantedLater, () => missNext(pageCount));
  }

  *prefetchAll<Item>(items: readonly Item[], lookUp: (item: Item) => void): Steps {
    for (let round = 0, left = items; round < MAX_ROUNDS && this.isPrefetching; round++) {
      left = left.filter((item) => this.prefetch(() => lookUp(item)));
      if (left.length === 0) return;
      yield;
    }
  }

  probeAfterMiss(lookUp: () => void): void {
    if (this.isProbing) return;
    try {
      // A snapshot sets no load, because it collects its missed pages by itself.
      this.#probe(this.missed ?? { entries: [] }, lookUp);
    } catch {
      // The MISS may have interrupted a change of a tree, in which the lookup then fails. The command's next attempt meets any
      // real error by itself.
    }
  }

  /** Adds an uncached entry to the running probe's load. */
  noteProbed(entry: MissedEntry, reads: ReadPath): void {
    const load = this.#probed;
    if (load === undefined || load.entries.length >= MAX_LOAD_ENTRIES) return;
    load.entries.push(entry);
    load.reads = reads;
  }

  /** Reports a read that blocks on a remote disk. */
  noteSlowRead(): void {
    if (this.#step === undefined) return;
    this.#step.slowReadCount++;
    this.hasStepBlocked = true;
    requestPause();
  }

  #probe(load: Load, lookUp: () => void): boolean {
    assert(!this.isProbing, "probes do not nest");
    const { length } = load.entries;
    if (length >= MAX_LOAD_ENTRIES) return true;
    this.#probed = load;
    try {
      lookUp();
    } catch (thrown) {
      if (thrown !== MISS) throw thrown;
    } finally {
      this.#probed = undefined;
    }
    return load.entries.length > length;
  }
}
