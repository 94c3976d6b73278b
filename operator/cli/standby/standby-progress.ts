/** What `pika promote` and `pika apply --wait` say while they wait for a standby, and when they stop waiting. */

import type { Clock } from "../../../node/base/clock.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import type { Promotion, StandbyStatus } from "../../../node/meta/api/standby-api.ts";
import { EXPIRY_MODE_NAMES, formatExpired } from "../../../node/meta/tables/expiry-modes.ts";

/** Longer than a failover, a new archive's first objects, and a promotion's own wait for a store that does not answer. */
export const STUCK_MS = 45_000;
/** `PromotionPassed` never passes, unless it is still about an earlier request. */
const PASSED_MS = 5000;

/** One line, without the problem. */
export function describeStandbyProgress({ state, reachedMs, copy }: StandbyStatus): string {
  if (state === "Waiting") return "looking for its source in the archive";
  return [
    state.toLowerCase(),
    ...(copy ? [`${copy.doneSlots}/${copy.totalSlots} slots copied (${formatBytes(copy.copiedBytes)})`] : []),
    ...(reachedMs === undefined ? [] : [`at ${formatTime(reachedMs)}`]),
  ].join(", ");
}

/** Undefined unless the promotion has counted keys or fields that are gone. */
export function describeExpired({ expired }: StandbyStatus): string | undefined {
  const counted = expired && formatExpired(expired);
  const remedy = "to get them back, restore that moment with --expiries shift or drop";
  return counted && `left out ${counted} whose expiry has passed since that moment; ${remedy}`;
}

/** As `spec.replicaOf.promote` of a manifest has it. */
export function formatPromotion({ backup, timeMs, expiries, acceptsLoss }: Promotion): string {
  const fields = [
    ...(backup === undefined ? [] : [`backup: "${backup}"`]),
    ...(timeMs === undefined ? [] : [`time: "${formatTime(timeMs)}"`]),
    ...(expiries ? [`expiries: ${EXPIRY_MODE_NAMES[expiries]}`] : []),
    ...(acceptsLoss ? ["acceptLoss: true"] : []),
  ];
  return `{${fields.join(", ")}}`;
}

/** A standby that cannot find the moment of its promotion goes on following, which brings it no nearer. */
function isFollowingMeanwhile({ state, problem }: StandbyStatus): boolean {
  return state === "Promoting" && (problem?.reason === "PromotionPassed" || problem?.reason === "WaitingForArchive");
}

/** Distinguishes a problem that needs a person from one that passes. */
export class StandbyStall {
  readonly #clock: Clock;
  #progress = "";
  #sinceMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#sinceMs = clock.monotonicMs();
  }

  /** @returns the problem, once there has been one for long without progress. */
  observe(status: StandbyStatus): string | undefined {
    const nowMs = this.#clock.monotonicMs();
    // The bytes do not count, because a copy that fails starts again.
    const progress = isFollowingMeanwhile(status) ? "" : `${status.reachedMs} ${status.copy?.doneSlots}`;
    if (status.problem === undefined || progress !== this.#progress) this.#sinceMs = nowMs;
    this.#progress = progress;
    const limitMs = status.problem?.reason === "PromotionPassed" ? PASSED_MS : STUCK_MS;
    return nowMs - this.#sinceMs >= limitMs ? status.problem?.message : undefined;
  }
}
