/**
 * Computes which moments can be restored, in one pass over the log objects, newest first.
 * As in chain.ts, a "walk" follows a slot's log backwards to a base copy, but here this is done for all moments at once.
 * Walks that arrive at the same log entry are merged, so memory does not grow with the log.
 */

import { findFirst } from "../../../node/base/find-first.ts";
import type { LogHeader, LogRun } from "../objects.ts";
import { isSamePosition, type LogPosition, liesBefore, runContains, type StoredBase } from "./chain.ts";
import type { SlotEnd } from "./named-place.ts";
import { intersect, type Spans, subtract, unite } from "./spans.ts";

export interface CheckedBase extends StoredBase {
  readonly isIntact: boolean;
}

export interface CheckedLog {
  readonly key: string;
  readonly header: LogHeader;
  /**
   * The CRCs of the log entries, in one array for each element of `header.runs`.
   * Undefined if the object's body is damaged. "unread" if the body was not downloaded, in which case it is assumed to be intact.
   */
  readonly crcs: readonly (readonly number[])[] | "unread" | undefined;
}

/** An entry that the archive does not have, and the moments that need it. */
export interface Gap {
  readonly slot: number;
  readonly needed: LogPosition;
  /** The key of the oldest log object that is known to follow the missing entry. */
  readonly beforeKey: string;
  readonly moments: Spans;
}

type RunCrcs = readonly number[] | "unread";

function hasEntry(run: LogRun, crcs: RunCrcs, { index, crc }: LogPosition): boolean {
  return crcs === "unread" || crcs[index - run.previous.index - 1] === crc;
}

function* basesUpTo(sorted: readonly CheckedBase[], index: number): Generator<CheckedBase> {
  const first = findFirst(0, sorted.length, (at) => (sorted[at] as CheckedBase).copy.position.index <= index);
  for (let at = first; at < sorted.length; at++) yield sorted[at] as CheckedBase;
}

export class CoverageWalk {
  readonly #bases: ReadonlyMap<number, readonly CheckedBase[]>;
  /**
   * For each slot, the log entries that the backward search is still looking for.
   * Any that remain after the oldest log object are missing from the archive.
   */
  #open: Gap[][] = [];
  #started: Spans = [];
  #lost: Spans = [];

  /** @param bases each slot's base copies, sorted with `sortForWalk`. */
  constructor(bases: ReadonlyMap<number, readonly CheckedBase[]>) {
    this.#bases = bases;
  }

  get gaps(): Gap[] {
    return this.#open.flat();
  }

  /** The moments that can be restored. Valid only after the last log object was visited. */
  get restorable(): Spans {
    return this.gaps.reduce((left, { moments }) => subtract(left, moments), subtract(this.#started, this.#lost));
  }

  /**
   * Starts a backward search for `moments` in every slot.
   * It begins at `ends`, by default the positions in this log object's header.
   * This replaces any search that a newer object started for the same moments, because a restore uses the oldest suitable object.
   * Call this before passing the same object to `visit`.
   */
  start({ key, header }: CheckedLog, moments: Spans, ends: readonly SlotEnd[] = header.slots): void {
    this.#started = unite(this.#started, moments);
    this.#lost = subtract(this.#lost, moments);
    this.#open = this.#open.map((walks) =>
      walks
        .map((walk) => ({ ...walk, moments: subtract(walk.moments, moments) }))
        .filter((walk) => walk.moments.length > 0),
    );
    for (const [slot, { position }] of ends.entries())
      this.#arrive({ slot, needed: position, beforeKey: key, moments });
  }

  visit({ key, header, crcs }: CheckedLog): void {
    for (let at = header.runs.length - 1; at >= 0; at--) {
      const run = header.runs[at] as LogRun;
      const walks = this.#open[run.slot] ?? [];
      const following = walks.filter(({ needed }) => runContains(run, needed));
      if (following.length === 0) continue;
      this.#open[run.slot] = walks.filter((walk) => !following.includes(walk));
      for (const walk of following) {
        const moments = this.#cross(walk, run, crcs === "unread" ? crcs : crcs?.[at]);
        this.#arrive({ slot: run.slot, needed: run.previous, beforeKey: key, moments });
      }
    }
  }

  /**
   * Moves a backward search across one run of log entries.
   * Returns the moments for which the search must continue.
   * The others have reached a base copy, or are lost because the run is damaged.
   */
  #cross({ slot, needed, moments }: Gap, run: LogRun, crcs: RunCrcs | undefined): Spans {
    if (crcs === undefined || !hasEntry(run, crcs, needed)) {
      this.#lost = unite(this.#lost, moments);
      return [];
    }
    let left = moments;
    for (const base of basesUpTo(this.#bases.get(slot) ?? [], needed.index)) {
      const { position } = base.copy;
      if (position.index <= run.previous.index) break;
      if (!liesBefore(base, run, needed)) continue;
      left = this.#end(left, { ...base, isIntact: base.isIntact && hasEntry(run, crcs, position) });
    }
    return left;
  }

  /**
   * Handles a backward search that has reached a base copy.
   * Moments at or after the copy's time are restorable if the copy is intact.
   * Returns the earlier moments, which need an older copy.
   */
  #end(moments: Spans, { copy, isIntact }: CheckedBase): Spans {
    const served = [{ fromMs: copy.timeMs, untilMs: Number.MAX_SAFE_INTEGER }];
    if (!isIntact) this.#lost = unite(this.#lost, intersect(moments, served));
    return subtract(moments, served);
  }

  #arrive(walk: Gap): void {
    const { slot, needed } = walk;
    let { moments } = walk;
    for (const base of basesUpTo(this.#bases.get(slot) ?? [], needed.index)) {
      if (base.copy.position.index < needed.index) break;
      if (isSamePosition(base.copy.position, needed)) moments = this.#end(moments, base);
    }
    if (moments.length === 0) return;
    const walks = this.#open[slot] ?? [];
    const same = walks.find((other) => isSamePosition(other.needed, needed));
    this.#open[slot] = [
      ...walks.filter((other) => other !== same),
      { ...walk, moments: unite(moments, same?.moments ?? []) },
    ];
  }
}
