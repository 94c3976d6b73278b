/** Reports a standby's progress, and detects when the standby is stuck. Used while `pika promote` or `pika apply --wait` waits. */

import type { Clock } from "../../../node/base/clock.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import type { Promotion, StandbyStatus } from "../../../node/meta/api/standby-api.ts";
import { EXPIRY_MODE_NAMES, formatExpired } from "../../../node/meta/tables/expiry-modes.ts";

/**
 * A standby counts as stuck after it has reported a problem and made no progress for this long.
 * The limit is longer than these normal delays:
 * - a failover;
 * - the time until a new archive has its first objects;
 * - the time for which a promotion retries an unreachable archive store.
 */
export const STUCK_MS = 45_000;
/**
 * How long the problem `PromotionPassed` must last before the standby counts as stuck.
 * It means that the standby has already applied writes beyond the requested point in time.
 * Waiting cannot fix that, so this is much shorter than STUCK_MS.
 * It is not 0, because the status may still refer to an earlier promotion request.
 */
const PASSED_MS = 5000;

/** A one-line summary of the standby's state and progress. It omits the standby's problem. */
export function describeStandbyProgress({ state, reachedMs, copy }: StandbyStatus): string {
  if (state === "Waiting") return "looking for its source in the archive";
  return [
    state.toLowerCase(),
    ...(copy ? [`${copy.doneSlots}/${copy.totalSlots} slots copied (${formatBytes(copy.copiedBytes)})`] : []),
    ...(reachedMs === undefined ? [] : [`at ${formatTime(reachedMs)}`]),
  ].join(", ");
}

/**
 * Returns a message that says how many keys and hash fields the promotion left out because they had expired.
 * Undefined if it counted none.
 */
export function describeExpired({ expired }: StandbyStatus): string | undefined {
  const counted = expired && formatExpired(expired);
  const remedy = "to get them back, restore that moment with --expiries shift or drop";
  return counted && `left out ${counted} whose expiry has passed since that moment; ${remedy}`;
}

/** Formats a promotion as the YAML value of `spec.replicaOf.promote`. */
export function formatPromotion({ backup, timeMs, expiries, acceptsLoss }: Promotion): string {
  const fields = [
    ...(backup === undefined ? [] : [`backup: "${backup}"`]),
    ...(timeMs === undefined ? [] : [`time: "${formatTime(timeMs)}"`]),
    ...(expiries ? [`expiries: ${EXPIRY_MODE_NAMES[expiries]}`] : []),
    ...(acceptsLoss ? ["acceptLoss: true"] : []),
  ];
  return `{${fields.join(", ")}}`;
}

/**
 * Whether a promotion cannot proceed, because the standby is already past the requested point in time, or the archive does not
 * have that point yet.
 * In both cases the standby keeps applying its source's writes. That must not be mistaken for progress of the promotion.
 */
function isFollowingMeanwhile({ state, problem }: StandbyStatus): boolean {
  return state === "Promoting" && (problem?.reason === "PromotionPassed" || problem?.reason === "WaitingForArchive");
}

/** Detects that a standby is stuck and needs the user's help: it has reported a problem, and made no progress, for too long. */
export class StandbyStall {
  readonly #clock: Clock;
  #progress = "";
  #sinceMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#sinceMs = clock.monotonicMs();
  }

  /**
   * Takes the standby's latest status. If the standby has had a problem and no progress for too long,
   * returns the problem's message.
   */
  observe(status: StandbyStatus): string | undefined {
    const nowMs = this.#clock.monotonicMs();
    // Copied bytes do not count as progress, because a failed copy starts over.
    const progress = isFollowingMeanwhile(status) ? "" : `${status.reachedMs} ${status.copy?.doneSlots}`;
    if (status.problem === undefined || progress !== this.#progress) this.#sinceMs = nowMs;
    this.#progress = progress;
    const limitMs = status.problem?.reason === "PromotionPassed" ? PASSED_MS : STUCK_MS;
    return nowMs - this.#sinceMs >= limitMs ? status.problem?.message : undefined;
  }
}
