/**
 * Follows one slot's log forwards through the runs and checkpoints of log objects (docs/formats/archive.md). It recognizes
 * entries that a second archiver repeats, entries that a failover has voided, and entries that the archive lacks.
 *
 * A slot never uses one term and index for two entries, and a new leader has a higher term. So an entry is new exactly if it
 * comes after all earlier ones by term, and then by index.
 */

import type { LogRun, SlotCheckpoint } from "../objects.ts";

export interface EntryPlace {
  readonly term: number;
  readonly index: number;
}

/** A failover has voided the slot's entries after `afterIndex`, of the terms up to `untilTerm`. */
export interface Rewind {
  readonly afterIndex: number;
  readonly untilTerm: number;
}

export interface TrailStep {
  readonly rewind?: Rewind;
  /** Entries from this time on are missing. */
  readonly gapFromMs?: number;
}

export function isVoided({ term, index }: EntryPlace, { afterIndex, untilTerm }: Rewind): boolean {
  return index > afterIndex && term <= untilTerm;
}

export class SlotTrail {
  /** The latest entry that was seen. Undefined until the slot's first run or checkpoint. */
  #newest: EntryPlace | undefined;
  /** The index up to which the entries that were seen are valid. */
  #endIndex = 0;
  /** Its time, or a later one. */
  #newestMs = 0;
  #completeMs = 0;

  /** The entries of the run from `firstIndex` on are new. Undefined if it has no new one. */
  takeRun({ previous, last, lastMs }: LogRun): (TrailStep & { readonly firstIndex: number }) | undefined {
    const newest = this.#newest;
    if (!this.#isNew(last)) return undefined;
    const isOverlapping = newest?.term === last.term && newest.index > previous.index;
    const firstIndex = (isOverlapping ? newest : previous).index + 1;
    const step = isOverlapping ? {} : this.#continueAfter(previous);
    this.#newest = last;
    this.#endIndex = last.index;
    this.#newestMs = lastMs;
    // More entries of the same millisecond may follow.
    this.#completeMs = lastMs - 1;
    return { ...step, firstIndex };
  }

  /** Takes the checkpoint of an object after its runs. */
  takeCheckpoint({ position, timeMs }: SlotCheckpoint): TrailStep {
    const newest = this.#newest;
    // The archiver has not heard the slot's leader since its chain began or was rewound.
    if (timeMs === 0) return {};
    let step: TrailStep = {};
    if (this.#isNew(position)) {
      step = this.#continueAfter(position);
      this.#newest = position;
      this.#newestMs = timeMs + 1;
      this.#endIndex = position.index;
    } else if (position.index < this.#endIndex) {
      // An archiver that merely lags does not call the slot complete beyond the newest entry's time.
      if (timeMs <= this.#newestMs) return {};
      step = { rewind: { afterIndex: position.index, untilTerm: (newest as EntryPlace).term } };
      this.#endIndex = position.index;
    }
    this.#completeMs = Math.max(this.#completeMs, timeMs);
    return step;
  }

  #isNew({ term, index }: EntryPlace): boolean {
    const newest = this.#newest;
    return newest === undefined || term > newest.term || (term === newest.term && index > newest.index);
  }

  /** The log goes on after this entry. If it is new itself, it and maybe earlier ones were never seen. */
  #continueAfter(previous: EntryPlace): TrailStep {
    const newest = this.#newest;
    if (newest === undefined) return {};
    const isRewound = previous.index < this.#endIndex;
    return {
      ...(isRewound && { rewind: { afterIndex: previous.index, untilTerm: newest.term } }),
      ...(this.#isNew(previous) && { gapFromMs: this.#completeMs + 1 }),
    };
  }
}
