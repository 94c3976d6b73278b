/**
 * Tracks a reader's position in one slot's archived log,
 * from the headers of the log objects (docs/formats/archive.md). It detects:
 * - duplicate entries from a second archiver;
 * - entries that a failover has undone ("voided"), or that a later failover has made valid again ("revived");
 * - entries that are missing from the archive.
 *
 * A new leader may write no entries. The only sign of its failover is then that the slot's position in a header moves backwards.
 * An entry is new if its (term, index) is higher than all those seen before.
 * This works because a slot never reuses such a pair, and each new leader has a higher term.
 */

import { MAX_CLOCK_OFFSET_MS } from "../../../node/meta/reports/clock-report.ts";
import type { LogHeader, LogRun, SlotCheckpoint } from "../objects.ts";

export interface EntryPlace {
  readonly term: number;
  readonly index: number;
}

/** Identifies the log entries that a failover has undone: those with an index above `afterIndex` and a term up to `untilTerm`. */
export interface Rewind {
  readonly afterIndex: number;
  readonly untilTerm: number;
}

/** A range of one slot's log entries: those after `kept`, up to and including `last`. */
export interface EntrySpan {
  readonly kept: EntryPlace;
  readonly last: EntryPlace;
}

export interface TrailStep {
  readonly rewind?: Rewind;
  /** The range of log entries that a failover has undone. Present if and only if `rewind` is. */
  readonly voided?: EntrySpan;
  /** Entries that one failover undid and a later failover has made valid again. They must be read from earlier log objects. */
  readonly revived?: EntrySpan;
  /** Entries from this time on are missing. */
  readonly gapFromMs?: number;
}

/** One change that a log object reveals in a slot's log: new entries, a gap, or the effect of a failover. */
export interface ObjectStep extends TrailStep {
  readonly slot: number;
  /** The time of the first entry in `run`. For a step without `run`, the time of the log object. */
  readonly timeMs: number;
  /** The step's new log entries, if it has any. They are in `header.runs[at]`, from the log index `firstIndex` on. */
  readonly run?: { readonly at: number; readonly firstIndex: number };
  /** The log position at which the reader first sees this slot. Set only in the slot's first step. */
  readonly start?: EntryPlace | undefined;
}

export function isVoided({ term, index }: EntryPlace, { afterIndex, untilTerm }: Rewind): boolean {
  return index > afterIndex && term <= untilTerm;
}

type TimeOfTerm = { readonly term: number; readonly timeMs: number };

/**
 * Whether the checkpoint was certainly made after `entry`. This tells a failover apart from a second archiver that lags.
 * If the checkpoint has an earlier term, its time comes from another leader's clock.
 * It must then be later by more than MAX_CLOCK_OFFSET_MS.
 */
function isLaterThan(checkpoint: TimeOfTerm, entry: TimeOfTerm): boolean {
  return checkpoint.timeMs > entry.timeMs + (checkpoint.term < entry.term ? MAX_CLOCK_OFFSET_MS : 0);
}

/** The complete state of a SlotTrail, so that the trail can be saved and resumed. */
export interface TrailState {
  /** The latest entry that was seen. */
  readonly newest: EntryPlace;
  /** The last entry that is still valid. It is before `newest` if a failover has undone entries. */
  readonly end: EntryPlace;
  /** An upper bound for the time of the entry `newest`. */
  readonly newestMs: number;
  readonly completeMs: number;
  /**
   * The id of an archiver process that has archived up to `end`, or "".
   * If the same process later records an earlier position, a failover has undone entries.
   */
  readonly archiver: string;
}

/**
 * Advances every slot's SlotTrail by one log object. Returns the new entries, gaps and failovers that the object reveals.
 * @param trails indexed by slot. Missing trails are added.
 * @param object.run the id of the archiver process that wrote the object.
 * If it is "", only the times can tell a failover from a lagging archiver.
 */
export function takeObject(
  trails: SlotTrail[],
  { header, timeMs, run: archiver }: { readonly header: LogHeader; readonly timeMs: number; readonly run: string },
): ObjectStep[] {
  const steps: ObjectStep[] = [];
  const trailOf = (slot: number): SlotTrail => {
    trails[slot] ??= new SlotTrail();
    return trails[slot];
  };
  for (const [at, run] of header.runs.entries()) {
    const { slot } = run;
    const start = trailOf(slot).state === undefined ? run.previous : undefined;
    const step = trailOf(slot).takeRun(run, archiver);
    if (step) steps.push({ ...step, slot, timeMs: run.firstMs, start, run: { at, firstIndex: step.firstIndex } });
  }
  for (const [slot, checkpoint] of header.slots.entries()) {
    const start = trailOf(slot).state === undefined && checkpoint.timeMs > 0 ? checkpoint.position : undefined;
    const step = trailOf(slot).takeCheckpoint(checkpoint, archiver);
    if (start || Object.keys(step).length > 0) steps.push({ ...step, slot, timeMs, start });
  }
  return steps;
}

export class SlotTrail {
  /** The reader's position in the slot's log. Undefined until a log object mentions a position for the slot. */
  state: TrailState | undefined;

  constructor(state?: TrailState) {
    this.state = state;
  }

  /**
   * Processes the slot's next run of log entries. Returns undefined if all of them were seen before.
   * Otherwise, `firstIndex` in the result is the log index of the first new entry.
   * @param archiver the id of the archiver process. If it is given, entries that a failover voided count as new when they
   * reappear. They reappear if a later leader still has them.
   */
  takeRun(run: LogRun, archiver = ""): (TrailStep & { readonly firstIndex: number }) | undefined {
    const { previous, last, lastMs } = run;
    const { state } = this;
    const end = placeOf(last);
    const validEnd = archiver !== "" && state !== undefined && leadsBeyond(run, state.end) ? state.end : undefined;
    if (!this.#isNew(last)) {
      if (state === undefined || validEnd === undefined) return undefined;
      this.state = { ...state, end, archiver };
      return { firstIndex: validEnd.index + 1 };
    }
    const seen = validEnd ?? (state !== undefined && leadsBeyond(run, state.newest) ? state.newest : undefined);
    const step = this.#continueAfter(seen ?? previous);
    // `completeMs` excludes the last millisecond, because more entries with that time may follow.
    this.state = { newest: end, end, newestMs: lastMs, completeMs: lastMs - 1, archiver };
    return { ...step, firstIndex: (seen ?? previous).index + 1 };
  }

  /**
   * Compares the slot's position in a log header with the entries seen so far, to detect a failover or a gap.
   * Call this after `takeRun` for all runs of that log object.
   */
  takeCheckpoint({ position, timeMs }: SlotCheckpoint, archiver = ""): TrailStep {
    const { state } = this;
    // Ignore a checkpoint without a time.
    // The archiver has just started or rewound this slot, and does not know yet how current it is.
    if (timeMs === 0) return {};
    const end = placeOf(position);
    const completeMs = Math.max(state?.completeMs ?? 0, timeMs);
    const step = this.#continueAfter(position);
    if (state === undefined || this.#isNew(position)) {
      this.state = { newest: end, end, newestMs: timeMs + 1, completeMs, archiver };
      return step;
    }
    const knownMs = Math.max(state.newestMs, state.completeMs);
    const isLater = isLaterThan({ term: end.term, timeMs }, { term: state.end.term, timeMs: knownMs });
    if (!isSamePlace(end, state.end) && !isLater && (archiver === "" || archiver !== state.archiver)) return {};
    const newestMs = isSamePlace(end, state.newest) ? Math.min(state.newestMs, timeMs + 1) : state.newestMs;
    this.state = { ...state, end, newestMs, completeMs, archiver };
    return step;
  }

  #isNew({ term, index }: EntryPlace): boolean {
    const newest = this.state?.newest;
    return newest === undefined || term > newest.term || (term === newest.term && index > newest.index);
  }

  /**
   * Compares `previous`, the position from which the log now continues, with the reader's last valid position.
   * The result says whether entries were undone, became valid again, or were missed.
   */
  #continueAfter(previous: EntryPlace): TrailStep {
    if (this.state === undefined) return {};
    const { newest, end, completeMs } = this.state;
    const isRewound = previous.index < end.index;
    // Entries were also missed if the log continues from an earlier term, but not from a lower index.
    // The new leader then has entries of that old term which this reader may never have seen.
    const isUnseen = this.#isNew(previous) || (!isRewound && previous.term < end.term);
    const isRevived = !isUnseen && !isRewound && !isSamePlace(previous, end);
    return {
      ...(isRewound && {
        rewind: { afterIndex: previous.index, untilTerm: newest.term },
        voided: { kept: placeOf(previous), last: end },
      }),
      ...(isRevived && { revived: { kept: end, last: placeOf(previous) } }),
      ...(isUnseen && { gapFromMs: completeMs + 1 }),
    };
  }
}

/**
 * Whether the run continues the log after the given entry. The run must contain the entry or start directly after it, and must
 * have a later entry.
 */
function leadsBeyond({ previous, last }: LogRun, { term, index }: EntryPlace): boolean {
  return previous.index <= index && index < last.index && term === (index === previous.index ? previous : last).term;
}

function isSamePlace(a: EntryPlace, b: EntryPlace): boolean {
  return a.term === b.term && a.index === b.index;
}

function placeOf({ term, index }: EntryPlace): EntryPlace {
  return { term, index };
}
