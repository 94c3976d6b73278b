/**
 * What a restore does with the expiries of keys and hash fields (`--expiries`). Times are in ms since 1970. In every mode, what
 * had expired at the restored moment stays gone.
 */

import { type ExpiryMode, formatExpired } from "../../../node/meta/tables/expiry-modes.ts";
import { formatNumber } from "../../../operator/redis/writer/progress.ts";

export interface Retiming {
  /** What expires at or before this time is left out. */
  readonly goneUntilMs: number;
  /** The expiry in the target, or 0 for never, of something that is not left out. */
  readonly retime: (expireAtMs: number) => number;
}

export interface RestoreTimes {
  readonly momentMs: number;
  /** The target's wall clock. */
  readonly nowMs: number;
  /** When the table is expected to open. Shifted expiries count from then. */
  readonly opensMs: number;
}

/** A resumed restore writes its finished slots again if their shifted expiries have been running for longer than this. */
export const MAX_SHIFT_LOSS_MS = 60_000;
/** The rate that is assumed at first. It weighs as much as one second of the measured rate. */
const ASSUMED_BYTES_PER_SECOND = 10_000_000;

export function retimingOf(mode: ExpiryMode, { momentMs, nowMs, opensMs }: RestoreTimes): Retiming {
  if (mode === "keep") return { goneUntilMs: Math.max(momentMs, nowMs), retime: (expireAtMs) => expireAtMs };
  if (mode === "drop") return { goneUntilMs: momentMs, retime: () => 0 };
  const shiftMs = Math.ceil(opensMs) - momentMs;
  return { goneUntilMs: momentMs, retime: (expireAtMs) => (expireAtMs === 0 ? 0 : expireAtMs + shiftMs) };
}

/** How long the remaining bytes will take, at the average rate of this run. */
export function estimateLeftMs(run: {
  readonly doneBytes: number;
  readonly leftBytes: number;
  readonly elapsedMs: number;
}): number {
  return (Math.max(0, run.leftBytes) * (run.elapsedMs + 1000)) / (run.doneBytes + ASSUMED_BYTES_PER_SECOND);
}

/** Undefined unless shifted expiries have been running for longer than MAX_SHIFT_LOSS_MS when the table opens. */
export function describeLateOpening(earliestShiftMs: number | undefined, opensMs: number): string | undefined {
  const lateMs = opensMs - (earliestShiftMs ?? opensMs);
  if (lateMs <= MAX_SHIFT_LOSS_MS) return undefined;
  const problem = `the table has opened ${formatNumber(Math.round(lateMs / 1000))} s later than expected`;
  return `warning: ${problem}, so shifted expiries have lost up to that much time, and keys that had less are gone`;
}

/** Undefined if nothing was left out. */
export function describeExpired(counts: {
  readonly expiredCount: number;
  readonly expiredFieldCount?: number | undefined;
}): string | undefined {
  const counted = formatExpired({ keyCount: counts.expiredCount, fieldCount: counts.expiredFieldCount ?? 0 });
  const remedy = "to get them back, restore again with --expiries shift or drop (spec.restore.expiries: Shift or Drop)";
  return counted && `left out ${counted} whose expiry has passed since that moment; ${remedy}`;
}
