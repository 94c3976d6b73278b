/**
 * Decides whether a series of samples is level, meaning that it does not grow over time. Pure.
 *
 * The check compares the medians of the first and the last third, so outliers do not count. The allowed rise is the series'
 * tolerance plus the interquartile range of the first third. That range covers noise, and a sawtooth with a period of up to a
 * third of the series. Tolerances do not depend on the length of the series, so a longer run finds slower leaks.
 * A falling series counts as level. A series with too few samples never does.
 */

const LEAST_SAMPLES_PER_THIRD = 5;

/** How much a series may rise. The larger of the absolute and the relative tolerance applies. */
export interface Tolerance {
  /** The allowed rise, in the unit of the series. */
  readonly absolute: number;
  /** The allowed rise, as a fraction of the median of the first third. */
  readonly share: number;
}

export type Judgement =
  | { readonly verdict: "too few samples" }
  | {
      readonly verdict: "level" | "grows";
      readonly medians: readonly [first: number, middle: number, last: number];
      readonly allowedRise: number;
    };

/** Returns a quantile by the nearest-rank method, or NaN if there are no values. */
export function quantile(values: readonly number[], share: number): number {
  return values.toSorted((a, b) => a - b)[Math.max(0, Math.ceil(share * values.length) - 1)] ?? Number.NaN;
}

/** @param samples in the order of time. NaN stands for a sample that could not be taken. */
export function judgeLevel(samples: readonly number[], { absolute, share }: Tolerance): Judgement {
  const edge = (index: number) => Math.round((index * samples.length) / 3);
  const third = (index: number) => samples.slice(edge(index), edge(index + 1)).filter(Number.isFinite);
  const [first, middle, last] = [third(0), third(1), third(2)];
  const leastCount = Math.max(LEAST_SAMPLES_PER_THIRD, samples.length / 6);
  if ([first, middle, last].some(({ length }) => length < leastCount)) return { verdict: "too few samples" };
  const medians = [quantile(first, 0.5), quantile(middle, 0.5), quantile(last, 0.5)] as const;
  const allowedRise = Math.max(absolute, share * medians[0]) + quantile(first, 0.75) - quantile(first, 0.25);
  return { verdict: medians[2] - medians[0] > allowedRise ? "grows" : "level", medians, allowedRise };
}

/**
 * The size of ordinary scheduler delays. It is added to both sides of the p99 ratio, which would otherwise rise whenever the
 * machine gets quieter and the reference's latency approaches zero.
 */
const LATENCY_FLOOR_MS = 10;

/** Returns the ratio of a process's p99 latency to that of an idle reference server that was probed at the same moments. */
export function p99Ratio(latenciesMs: readonly number[], referenceMs: readonly number[]): number {
  return (quantile(latenciesMs, 0.99) + LATENCY_FLOOR_MS) / (quantile(referenceMs, 0.99) + LATENCY_FLOOR_MS);
}
