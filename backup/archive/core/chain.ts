/**
 * Finds each slot's chain: the unbroken sequence of log entries from a base copy to a given position (docs/formats/archive.md).
 * The search goes backwards through the headers of the log objects.
 * It skips entries that a failover has undone, and duplicates that a second archiver has stored.
 */

import type { BaseCopy, LogHeader, LogRun, SlotCheckpoint } from "../objects.ts";
import { intersect, type Spans } from "./spans.ts";

export type LogPosition = SlotCheckpoint["position"];

/** A complete base copy. */
export interface StoredBase {
  readonly folder: string;
  readonly copy: BaseCopy;
  /** The feature level of the cluster when it finished the copy. */
  readonly level?: number;
}

/**
 * A log position from which a slot's entries can be replayed, so that a backward search can stop there.
 * It is the position of a base copy, or one that the reader has already reached.
 */
export interface ChainStart {
  readonly copy: Pick<BaseCopy, "position" | "timeMs" | "sizeBytes">;
}

interface IndexRange {
  readonly firstIndex: number;
  readonly lastIndex: number;
}

/**
 * Selects the entries to replay from one log object.
 * It stores only indexes, to save memory, because one day can have 43,000 log objects.
 * `countedRuns` converts them to ranges of entries.
 */
export interface ChainLog {
  readonly key: string;
  /** Indexes into the header's runs, ascending. */
  readonly runs: readonly number[];
  /** The range of log indexes to replay, for each of `runs` that is needed only in part. */
  readonly parts: ReadonlyMap<number, IndexRange> | undefined;
}

export interface CountedRun extends IndexRange {
  readonly run: number;
  readonly slot: number;
}

export interface Chains<Base extends ChainStart = StoredBase> {
  /** `bases`, `ends` and `logBytes` are indexed by slot. */
  readonly bases: readonly Base[];
  readonly ends: readonly LogPosition[];
  readonly logBytes: readonly number[];
  /** The log objects that have the entries to replay, oldest first. */
  readonly logs: readonly ChainLog[];
  /** The size of the base copies and the runs, uncompressed. */
  readonly totalBytes: number;
}

/** A wildcard CRC, for a position of which only the term and the index are known. */
export const ANY_CRC = -1;

export function isSamePosition(a: LogPosition, b: LogPosition): boolean {
  return a.term === b.term && a.index === b.index && (a.crc === b.crc || a.crc === ANY_CRC || b.crc === ANY_CRC);
}

export function startAt(position: LogPosition): ChainStart {
  return { copy: { position, timeMs: 0, sizeBytes: 0 } };
}

export function runContains({ previous, last }: LogRun, position: LogPosition): boolean {
  if (position.index === last.index) return isSamePosition(position, last);
  return position.term === last.term && previous.index < position.index && position.index < last.index;
}

/** Whether the base copy was taken at one of the log entries in `run`, and before the position `needed`. */
export function liesBefore({ copy }: ChainStart, run: LogRun, needed: LogPosition): boolean {
  return copy.position.index < needed.index && runContains(run, copy.position);
}

/**
 * Returns the times that can be restored from this header's log positions.
 * These are its windows, up to the time of the slot that is furthest behind.
 * The windows alone could claim too much, because they do not shrink when a failover rewinds a slot.
 */
export function momentsOf({ windows, slots }: LogHeader): Spans {
  const untilMs = slots.reduce((least, { timeMs }) => Math.min(least, timeMs), Number.MAX_SAFE_INTEGER);
  return intersect(windows, [{ fromMs: 0, untilMs }]);
}

/** Sorts base copies in the order in which a backward walk meets them: highest log index first. */
export function sortForWalk<Base extends ChainStart>(bases: readonly Base[]): Base[] {
  return bases.toSorted((a, b) => b.copy.position.index - a.copy.position.index || b.copy.timeMs - a.copy.timeMs);
}

/** Returns the ranges of entries that a restore must apply from this log object, in order. */
export function countedRuns(log: ChainLog, header: LogHeader): CountedRun[] {
  return log.runs.map((run) => {
    const { slot, previous, last } = header.runs[run] as LogRun;
    return { run, slot, firstIndex: previous.index + 1, lastIndex: last.index, ...log.parts?.get(run) };
  });
}

interface SlotWalk<Base> {
  readonly candidates: readonly Base[];
  needed: LogPosition;
  base: Base | undefined;
  logBytes: number;
}

function baseAt<Base extends ChainStart>(candidates: readonly Base[], position: LogPosition): Base | undefined {
  return candidates.find(({ copy }) => isSamePosition(copy.position, position));
}

export class ChainWalk<Base extends ChainStart = StoredBase> {
  readonly #ends: readonly LogPosition[];
  readonly #slots: SlotWalk<Base>[];
  readonly #logs: ChainLog[] = [];

  /**
   * @param ends each slot's last log position, from which the search goes backwards.
   * @param bases each slot's base copies that were taken at or before the moment to restore.
   */
  constructor(ends: readonly LogPosition[], bases: readonly (readonly Base[])[]) {
    this.#ends = ends;
    this.#slots = ends.map((needed, slot) => {
      const candidates = sortForWalk(bases[slot] ?? []);
      return { candidates, needed, base: baseAt(candidates, needed), logBytes: 0 };
    });
  }

  /** The slots whose backward search has not reached a base copy yet, each with the log entry that it must find next. */
  get open(): { readonly slot: number; readonly needed: LogPosition }[] {
    return this.#slots.flatMap(({ base, needed }, slot) => (base === undefined ? [{ slot, needed }] : []));
  }

  /** The log objects in which `visit` has found entries to replay, oldest first. */
  get logs(): ChainLog[] {
    return this.#logs.toReversed();
  }

  visit(key: string, header: LogHeader): void {
    const runs: number[] = [];
    let parts: Map<number, IndexRange> | undefined;
    for (let at = header.runs.length - 1; at >= 0; at--) {
      const run = header.runs[at] as LogRun;
      const walk = this.#slots[run.slot];
      if (walk === undefined || walk.base !== undefined || !runContains(run, walk.needed)) continue;
      const { candidates, needed } = walk;
      const inside = candidates.find((base) => liesBefore(base, run, needed));
      if (inside !== undefined || needed.index < run.last.index) {
        parts ??= new Map();
        parts.set(at, { firstIndex: (inside?.copy.position ?? run.previous).index + 1, lastIndex: needed.index });
      }
      runs.push(at);
      walk.logBytes += run.sizeBytes;
      walk.needed = run.previous;
      walk.base = inside ?? baseAt(candidates, run.previous);
    }
    if (runs.length > 0) this.#logs.push({ key, runs: runs.toReversed(), parts });
  }

  /** Returns the chains, or undefined if some slot has not reached a base copy. */
  finish(): Chains<Base> | undefined {
    const bases = this.#slots.flatMap(({ base }) => base ?? []);
    if (bases.length < this.#slots.length) return undefined;
    const logBytes = this.#slots.map((walk) => walk.logBytes);
    const totalBytes = [...logBytes, ...bases.map(({ copy }) => copy.sizeBytes)].reduce((sum, size) => sum + size, 0);
    return { bases, ends: this.#ends, logBytes, logs: this.logs, totalBytes };
  }
}
