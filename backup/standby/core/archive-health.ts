/**
 * Decides when a promotion stops waiting for the archive.
 * The archive counts as lost if the store answers no probe, or if reads keep failing.
 * The duration of a read is not considered, because a read can be slow for good reasons.
 */

const LOST_AFTER_MS = 15_000;
const MIN_FAILURES = 3;
/** Failures within this time count as one, because concurrent calls fail together. */
const SAME_FAILURE_MS = 250;
/** A pause of this length between two failures begins a new streak. */
const STREAK_GAP_MS = 60_000;
/** Failing reads make the archive count as lost only if the latest failure is less than this old. */
const FAILURE_VALID_MS = 10_000;
/** After a promotion is requested, even a store that has long been silent gets this much time to answer. */
const LAST_CHANCE_MS = 2000;

/** Failures without a success between them. Times are monotonic. */
export interface Streak {
  readonly firstMs: number;
  readonly lastMs: number;
  readonly count: number;
  /** The last failure's message. */
  readonly cause: string;
}

export interface ArchiveHealth {
  readonly probes: Streak | undefined;
  readonly reads: Streak | undefined;
}

export function extendStreak(
  streak: Streak | undefined,
  { startMs, nowMs, cause }: { readonly startMs: number; readonly nowMs: number; readonly cause: string },
): Streak {
  if (streak === undefined || nowMs - streak.lastMs > STREAK_GAP_MS)
    return { firstMs: startMs, lastMs: nowMs, count: 1, cause };
  const count = streak.count + (nowMs - streak.lastMs < SAME_FAILURE_MS ? 0 : 1);
  return { firstMs: streak.firstMs, lastMs: nowMs, count, cause };
}

/**
 * Returns the reason why the archive counts as lost, or undefined if it does not.
 * @param requestedMs when the promotion was requested.
 */
export function findArchiveLoss(
  { probes, reads }: ArchiveHealth,
  requestedMs: number,
  nowMs: number,
): string | undefined {
  if (isLong(reads) && reads.lastMs >= requestedMs && nowMs - reads.lastMs < FAILURE_VALID_MS) return reads.cause;
  if (isLong(probes) && nowMs - requestedMs >= LAST_CHANCE_MS) return probes.cause;
  return undefined;
}

function isLong(streak: Streak | undefined): streak is Streak {
  return streak !== undefined && streak.count >= MIN_FAILURES && streak.lastMs - streak.firstMs >= LOST_AFTER_MS;
}
