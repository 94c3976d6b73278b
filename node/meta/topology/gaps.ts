/**
 * Which numbers a cluster's metadata never gave, though later ones are given (docs/operations/metadata.md). Each manager
 * that is elected begins above all numbers that can have been given before. Where it went on from an older copy, the numbers
 * in between are those of what was lost: whoever knows one of them knows something that the metadata do not.
 * Invariants: gaps are in order, apart from one another, and at most MAX_GAPS. Where there would be more the two oldest
 * are joined: the numbers between them count as lost again, and what nodes report about those times is compared once more.
 */

/** The first and the last number that are missing. */
export type Gap = readonly [first: number, last: number];

/** What the metadata never gave. */
export interface Gaps {
  readonly epochs: readonly Gap[];
  readonly tables: readonly Gap[];
}

/** Some years of managers that are elected every month, or months of daily ones; 30 bytes each. */
export const MAX_GAPS = 100;

export const NO_GAPS: Gaps = { epochs: [], tables: [] };

export function isInGap(gaps: readonly Gap[], number: number): boolean {
  return gaps.some(([first, last]) => first <= number && number <= last);
}

/** Gaps with one more behind them; the same ones where `last` is below `first`. */
export function addGap(gaps: readonly Gap[], first: number, last: number): readonly Gap[] {
  return last < first ? gaps : limitGaps([...gaps, [first, last]]);
}

/** The gaps with these numbers missing too. */
export function withMissing(gaps: readonly Gap[], numbers: readonly number[]): readonly Gap[] {
  const added = numbers.filter((number) => !isInGap(gaps, number)).map((number): Gap => [number, number]);
  return added.length === 0 ? gaps : limitGaps([...gaps, ...added].sort(([a], [b]) => a - b));
}

/** The numbers that are missing in both. */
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
