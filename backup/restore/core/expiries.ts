/**
 * Decides how a restore treats the expiries of keys and hash fields (`--expiries`). Times are in ms since 1970.
 * No mode restores a key or field that had already expired at the restored moment.
 */

import { type ExpiryMode, formatExpired } from "../../../node/meta/tables/expiry-modes.ts";
import { formatNumber } from "../../../operator/redis/writer/progress.ts";

export interface Retiming {
  /** Keys and fields that expire at or before this time are not restored. */
  readonly goneUntilMs: number;
  /** Maps an archived expiry to the expiry in the target. 0 means never. */
  readonly retime: (expireAtMs: number) => number;
}

export interface RestoreTimes {
  readonly momentMs: number;
  /** The target's wall clock. */
  readonly nowMs: number;
  /** When the table is expected to open to clients. With `--expiries shift`, the restored TTLs count down from this time. */
  readonly opensMs: number;
}

/**
 * With `--expiries shift`, restored TTLs keep counting down while a restore is interrupted.
 * If they have lost more than this much time, the resumed restore writes its finished slots again.
 */
export const MAX_SHIFT_LOSS_MS = 60_000;
/**
 * The restore speed that is assumed at the start.
 * The estimate treats it as one extra second of measurement, so its influence fades.
 */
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

/**
 * With `--expiries shift`, TTLs count down from the time at which the table was expected to open.
 * Returns a warning if it actually opens more than MAX_SHIFT_LOSS_MS later.
 */
export function describeLateOpening(earliestShiftMs: number | undefined, opensMs: number): string | undefined {
  const lateMs = opensMs - (earliestShiftMs ?? opensMs);
  if (lateMs <= MAX_SHIFT_LOSS_MS) return undefined;
  const problem = `the table has opened ${formatNumber(Math.round(lateMs / 1000))} s later than expected`;
  return `warning: ${problem}, so shifted expiries have lost up to that much time, and keys that had less are gone`;
}

/** Returns a message about the keys and fields that were left out as expired, or undefined if there are none. */
export function describeExpired(counts: {
  readonly expiredCount: number;
  readonly expiredFieldCount?: number | undefined;
}): string | undefined {
  const counted = formatExpired({ keyCount: counts.expiredCount, fieldCount: counts.expiredFieldCount ?? 0 });
  const remedy = "to get them back, restore again with --expiries shift or drop (spec.restore.expiries: Shift or Drop)";
  return counted && `left out ${counted} whose expiry has passed since that moment; ${remedy}`;
}
