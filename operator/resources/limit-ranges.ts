/**
 * Fits the operator's default requests to a namespace's LimitRanges. A user's own `resources` are never changed. Pure.
 * A default that the LimitRanges admit stays exactly as it is, so that no template changes without need.
 * Source: Kubernetes, "Limit Ranges".
 */

import { greater, lesser } from "../../node/base/extremes.ts";
import type { KubeObject } from "../kube/core/api-object.ts";
import { divideUp, nanosOf } from "../kube/core/quantity.ts";

type Amounts = Readonly<Record<string, string>>;

/** One entry of a LimitRange. The API server fills in `default` from `max`, and `defaultRequest` from `default` or `min`. */
export interface LimitItem {
  readonly type: string;
  readonly min?: Amounts;
  readonly default?: Amounts;
  readonly defaultRequest?: Amounts;
  readonly maxLimitRequestRatio?: Amounts;
}

export type LimitRange = KubeObject & { readonly spec?: { readonly limits?: readonly LimitItem[] } };

const UNIT = 1_000_000_000n;
const MILLI = 1_000_000n;

/** Returns the entries that apply to pods and containers. */
export function itemsOf(ranges: readonly LimitRange[]): LimitItem[] {
  return ranges.flatMap(({ spec }) => spec?.limits ?? []).filter(({ type }) => type === "Container" || type === "Pod");
}

/** Returns the largest amount of each resource in this field. If several LimitRanges have defaults, any of them may apply. */
export function findLargest(items: readonly LimitItem[], field: "min" | "default" | "defaultRequest"): Amounts {
  const entries = items.flatMap((item) => Object.entries(item[field] ?? {}));
  return Object.fromEntries(entries.toSorted(([, a], [, b]) => Number(amountOf(a) - amountOf(b))));
}

/**
 * Returns the nearest requests that the LimitRanges admit for a container without limits of its own.
 * A request that cannot satisfy all of them is left out, so that the namespace's default applies.
 */
export function fitRequests(requests: Amounts, items: readonly LimitItem[] = []): Amounts {
  const fitted = Object.entries(requests).flatMap(([name, text]) => {
    const listAmounts = (field: Exclude<keyof LimitItem, "type">): bigint[] =>
      items.flatMap((item) => nanosOf(item[field]?.[name] ?? "") ?? []);
    const limits = listAmounts("default");
    const ratios = listAmounts("maxLimitRequestRatio").filter((ratio) => ratio > 0n);
    const [step, suffix] = name === "cpu" ? [MILLI, "m"] : [UNIT, ""];
    const byRatio = limits.flatMap((limit) => ratios.map((ratio) => divideUp(limit * UNIT, ratio * step) * step));
    const least = [...listAmounts("min"), ...byRatio].reduce(greater, 0n);
    const amount = limits.reduce(lesser, greater(amountOf(text), least));
    if (amount < least) return [];
    return [[name, amount === amountOf(text) ? text : `${divideUp(amount, step)}${suffix}`]];
  });
  return Object.fromEntries(fitted);
}

/** Raises a default memory size, which is both request and limit, to the LimitRanges' minimum. */
export function fitMemoryBytes(memoryBytes: number, items: readonly LimitItem[] = []): number {
  return Math.max(memoryBytes, Number(divideUp(amountOf(findLargest(items, "min").memory ?? "0"), UNIT)));
}

function amountOf(text: string): bigint {
  return nanosOf(text) ?? 0n;
}
