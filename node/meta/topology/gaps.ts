/**
 * Gaps are the ranges of epochs and table ids that the managers have skipped (docs/operations/metadata.md).
 *
 * A newly elected manager skips all numbers that an earlier manager may have assigned. Normally, no skipped number was ever used.
 * But if the metadata were restored from an older copy, the numbers of the lost changes fall into the gap.
 * So a node that knows a number in a gap has state that the metadata have lost.
 *
 * Invariants: gaps are sorted and do not overlap. There are at most MAX_GAPS.
 * Beyond that limit, the two oldest gaps are merged. The numbers between them then look lost too, so the manager compares the
 * nodes' reports about them with its metadata again.
 */

/** An inclusive range of skipped numbers. */
export type Gap = readonly [first: number, last: number];

/** The epochs and table ids that these metadata never assigned. */
export interface Gaps {
  readonly epochs: readonly Gap[];
  readonly tables: readonly Gap[];
}

/**
 * The most gaps that are kept, at 30 bytes each. A manager election adds a gap,
 * so this covers years of monthly elections, or months of daily ones.
 */
export const MAX_GAPS = 100;

export const NO_GAPS: Gaps = { epochs: [], tables: [] };

export function isInGap(gaps: readonly Gap[], number: number): boolean {
  return gaps.some(([first, last]) => first <= number && number <= last);
}

/** Returns `gaps` with `[first, last]` appended, or unchanged if that range is empty. */
export function addGap(gaps: readonly Gap[], first: number, last: number): readonly Gap[] {
  return last < first ? gaps : limitGaps([...gaps, [first, last]]);
}

/** Returns `gaps`, extended to cover `numbers`. */
export function withMissing(gaps: readonly Gap[], numbers: readonly number[]): readonly Gap[] {
  const added = numbers.filter((number) => !isInGap(gaps, number)).map((number): Gap => [number, number]);
  return added.length === 0 ? gaps : limitGaps([...gaps, ...added].sort(([a], [b]) => a - b));
}

/** Returns the intersection of two lists of gaps. */
export function commonGaps(a: readonly Gap[], b: readonly Gap[]): readonly Gap[] {
  const common = a.flatMap(([first, last]) =>
    b.flatMap(([otherFirst, otherLast]): Gap[] => {
      const both: Gap = [Math.max(first, otherFirst), Math.min(last, otherLast)];
      return both[0] <= both[1] ? [both] : [];
    }),
  );
  return limitGaps(common);
}

function limitGaps(gaps: readonly Gap[]): readonly Gap[] {
  const surplus = gaps.length - MAX_GAPS;
  if (surplus <= 0) return gaps;
  const [first] = gaps[0] as Gap;
  const [, last] = gaps[surplus] as Gap;
  return [[first, last], ...gaps.slice(surplus + 1)];
}
