/**
 * Derives the state of a standby table from the statuses of its slots (docs/decisions/0071-standby-tables.md).
 * Each cut is stored with a digest of the log positions that all slots have after it.
 * The table is at that cut if and only if the slots' current positions hash to that digest.
 */

import type { CutMark, SourcePosition, StandbySlotStatus } from "../../../node/meta/tables/standby.ts";

/** Each slot's position in the source's log. Undefined for a slot that has no data. */
export type Positions = readonly (SourcePosition | undefined)[];

/** A slot's part of a cut. */
export interface Part {
  readonly slot: number;
  readonly cut: CutMark;
  readonly last: SourcePosition;
}

export interface TableView {
  readonly positions: Positions;
  /** The cut that all slots have reached. Undefined if their positions do not match any one cut. */
  readonly reached: CutMark | undefined;
  /** The time of `reached`. Without `reached`, the time of the latest cut that any slot has applied. 0 if there is none. */
  readonly timeMs: number;
  /** The slots that have applied no cut: they are empty, or have only a base copy. */
  readonly unfilledSlots: ReadonlySet<number>;
  /** The cut at which the promotion has sealed the slots. Undefined if no slot is sealed yet. */
  readonly seal: CutMark | undefined;
}

export type SurveyResult =
  /** An interrupted cut can be finished. The caller must apply these staged parts, and then call `surveySlots` again. */
  | { readonly kind: "finish"; readonly parts: readonly Part[] }
  /** No staged cut can be finished. `leftovers` are the staged parts that the caller must discard. */
  | { readonly kind: "settled"; readonly view: TableView; readonly leftovers: readonly Part[] };

export interface SurveyOptions {
  readonly digestOf: (positions: Positions) => Buffer;
  /**
   * The latest time to which the standby may advance.
   * A staged cut with a later time is discarded, unless applying it is the only way to bring all slots to the same cut.
   */
  readonly limitMs: number;
}

/** How many staged cuts `combineParts` considers. A few suffice, because only failovers leave parts of several cuts staged. */
const MAX_STAGED_CUTS = 8;

export function isSamePosition(a: SourcePosition | undefined, b: SourcePosition | undefined): boolean {
  return a?.index === b?.index && a?.term === b?.term && a?.crc === b?.crc;
}

export function isSameMark(a: CutMark | undefined, b: CutMark): boolean {
  return a?.number === b.number && a.timeMs === b.timeMs && a.digest.equals(b.digest);
}

export function isFilled(view: TableView): boolean {
  return view.reached !== undefined || view.unfilledSlots.size === 0;
}

/** Returns the highest number of any cut that a slot has applied or staged, or 0. */
export function findLastNumber(statuses: readonly StandbySlotStatus[]): number {
  return statuses.reduce((last, { cut, staged }) => Math.max(last, cut?.number ?? 0, staged?.cut.number ?? 0), 0);
}

export function surveySlots(
  statuses: readonly StandbySlotStatus[],
  { digestOf, limitMs }: SurveyOptions,
): SurveyResult {
  const positions = statuses.map(({ applied }) => applied);
  const staged = statuses.flatMap(({ staged }, slot) => (staged ? [{ slot, cut: staged.cut, last: staged.last }] : []));
  const seals = statuses.flatMap(({ sealed }) => sealed ?? []);
  const applied = statuses.flatMap(({ cut }) => (cut !== undefined && cut.timeMs > 0 ? [cut] : []));
  const isSealed = seals.length > 0;

  const findCut = (parts: readonly Part[]): CutMark | undefined => {
    const after = [...positions];
    for (const { slot, last } of parts) after[slot] = last;
    const digest = digestOf(after);
    const marks = isSealed ? seals : [...applied, ...parts.map(({ cut }) => cut)];
    return findNewest(marks.filter((mark) => mark.digest.equals(digest)));
  };

  const reached = findCut([]);
  let best = { cut: reached, parts: [] as readonly Part[] };
  for (const parts of combineParts(staged.filter(({ cut }) => cut.timeMs > 0))) {
    const cut = findCut(parts);
    if (cut === undefined || (reached !== undefined && cut.timeMs > limitMs)) continue;
    if (best.cut === undefined || cut.number > best.cut.number) best = { cut, parts };
  }
  if (best.parts.length > 0) return { kind: "finish", parts: best.parts };

  const bases = staged.filter(({ cut }) => cut.timeMs === 0);
  if (reached === undefined && !isSealed && bases.length > 0) return { kind: "finish", parts: bases };

  const view: TableView = {
    positions,
    reached,
    timeMs: (reached ?? findNewest(applied))?.timeMs ?? 0,
    unfilledSlots: new Set(statuses.flatMap(({ cut }, slot) => ((cut?.timeMs ?? 0) === 0 ? [slot] : []))),
    seal: isSealed ? (reached ?? findNewest(seals)) : undefined,
  };
  return { kind: "settled", view, leftovers: staged };
}

/**
 * Yields the combinations of staged parts that might bring all slots to one cut.
 * Each has the parts of one or more consecutive cuts.
 * After a failover, parts of different cuts can be staged at once:
 * - If a slot lost an `apply`, its part of an earlier cut is still staged, and is needed.
 * - If a slot lost a `discard`, an obsolete part is still staged, and must be left out.
 */
function* combineParts(staged: readonly Part[]): Generator<readonly Part[]> {
  const byMark = Map.groupBy(
    staged.toSorted((a, b) => b.cut.number - a.cut.number),
    ({ cut }) => `${cut.number} ${cut.timeMs} ${cut.digest.toString("hex")}`,
  );
  const cuts = [...byMark.values()].slice(0, MAX_STAGED_CUTS);
  for (let first = 0; first < cuts.length; first++)
    for (let end = first + 1; end <= cuts.length; end++) yield cuts.slice(first, end).flat();
}

function findNewest(marks: readonly CutMark[]): CutMark | undefined {
  let newest: CutMark | undefined;
  for (const mark of marks) if (newest === undefined || mark.number > newest.number) newest = mark;
  return newest;
}
