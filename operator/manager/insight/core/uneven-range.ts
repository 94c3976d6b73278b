/**
 * Detects a range that is far larger or hotter than the other ranges of its table (docs/operations/ranges.md). Pure.
 * A range is compared with the mean of the other ranges, so this works even with two ranges.
 * Two rules prevent flapping. The thresholds for clearing a warning are lower than those for raising it.
 * And a threshold must stay crossed for a while before the warning changes.
 */

import type { UnevenKind } from "../../../../node/meta/api/ranges-api.ts";
import { describeFinding } from "../../../diagnosis/finding.ts";
import { explainUneven } from "../../../diagnosis/rules/load.ts";

interface Limits {
  /** The relative threshold for a range's size or load, as a multiple of the mean of the table's other ranges. */
  readonly ratio: number;
  /** The minimum size in bytes, or load in commands per second, at which a range can count as uneven. */
  readonly least: number;
}

const MIB = 1024 * 1024;
export const UNEVEN_LIMITS: Readonly<Record<UnevenKind, { readonly start: Limits; readonly end: Limits }>> = {
  RangeTooLarge: { start: { ratio: 4, least: 64 * MIB }, end: { ratio: 3, least: 32 * MIB } },
  RangeTooHot: { start: { ratio: 4, least: 500 }, end: { ratio: 3, least: 250 } },
};
export const RAISE_AFTER_MS = 30_000;
export const CLEAR_AFTER_MS = 10 * 60_000;

/**
 * The state of a table's warning about a range that is too large or too hot. The thresholds are in UNEVEN_LIMITS.
 * - `even`: there is no warning.
 * - `inherited`: an earlier manager may have warned about this table, but the time line does not say for which slot.
 * - `suspected`: the slot has been above the `start` thresholds since `sinceMs`, which is not long enough for a warning.
 * - `raised`: the warning is active. If `calmSinceMs` is set, the slot has been below the `end` thresholds since then.
 */
export type Unevenness =
  | { readonly stage: "even" | "inherited" }
  | { readonly stage: "suspected"; readonly slot: number; readonly sinceMs: number }
  | { readonly stage: "raised"; readonly slot: number; readonly calmSinceMs?: number };

export const EVEN: Unevenness = { stage: "even" };

export interface Reading {
  readonly kind: UnevenKind;
  /** The bytes or commands per second of each slot. */
  readonly figures: Float64Array;
  readonly nowMs: number;
}

export function advanceUnevenness(before: Unevenness, { kind, figures, nowMs }: Reading): Unevenness {
  const { start, end } = UNEVEN_LIMITS[kind];
  const total = figures.reduce((sum, figure) => sum + figure, 0);
  const exceeds = (slot: number, { ratio, least }: Limits): boolean => {
    const figure = figures[slot] ?? 0;
    return figures.length > 1 && figure >= least && figure * (figures.length - 1) >= ratio * (total - figure);
  };
  if (before.stage === "raised") {
    if (exceeds(before.slot, end)) return { stage: "raised", slot: before.slot };
    const calmSinceMs = before.calmSinceMs ?? nowMs;
    return nowMs - calmSinceMs < CLEAR_AFTER_MS ? { ...before, calmSinceMs } : EVEN;
  }
  if (before.stage === "suspected" && exceeds(before.slot, start))
    return nowMs - before.sinceMs < RAISE_AFTER_MS ? before : { stage: "raised", slot: before.slot };
  const slot = figures.indexOf(Math.max(...figures));
  if (before.stage === "inherited") return exceeds(slot, end) ? { stage: "raised", slot } : EVEN;
  return exceeds(slot, start) ? { stage: "suspected", slot, sinceMs: nowMs } : EVEN;
}

/** Returns the message and remedy of the warning about an uneven range. The text never contains a user's key. */
export function describeUneven(kind: UnevenKind, table: string, slot: number): string {
  return describeFinding(explainUneven(kind, table, `the range in slot ${slot} of table ${table}`));
}
