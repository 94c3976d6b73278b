/**
 * Computes the status of a standby PikaTable: `status.standby`, the conditions `Replicating` and `Promoted`,
 * and the blocker for `Ready`. Pure.
 * A standby is ready while it serves reads, so the loss of its source changes only `Replicating`.
 */

import { dropAbsent } from "../../../../node/base/plain-data.ts";
import { formatMoment } from "../../../../node/base/text/format-time.ts";
import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import type { StandbyStatus } from "../../../../node/meta/api/standby-api.ts";
import { formatExpired } from "../../../../node/meta/tables/expiry-modes.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { makeCondition, SUSPENDED, type Why } from "../../core/conditions.ts";
import { formatFinding } from "../../core/health/health.ts";
import { reportedReason } from "../../core/reasons/reported-reason.ts";
import { type Blocker, POLL_MS, retry } from "../../core/task.ts";
import type { TablePlan } from "../../table/core/plan-table.ts";
import type { TableObservation, TableStatus } from "../../table/core/table-observation.ts";
import { isStandbyDue, ownStandbyOf } from "./plan-standby.ts";

export const REPLICATING = "Replicating";
export const PROMOTED = "Promoted";
export const PROMOTED_WITH_SHORTFALL = "PromotedWithShortfall";

/** The minimum time between status updates for a standby's `reachedTime`. It advances constantly, and each update costs a write. */
const UPDATE_INTERVAL_MS = 20_000;
const FILL_POLL_MS = 2000;

type Facts = Pick<TablePlan, "known" | "blocker" | "replicatorFault">;

export function standbyPartOf(
  observation: TableObservation,
  known: TableReply | undefined,
): Pick<TableStatus, "standby"> {
  const before = observation.live.status?.standby;
  const standby = ownStandbyOf(observation, known);
  if (before?.promotedTime !== undefined || !standby || isRecent(observation, standby))
    return dropAbsent({ standby: before });
  const { state: phase, reachedMs, lagSeconds, promotedMs = observation.nowMs } = standby;
  // Keep the milliseconds, so that a restore to this time gives the same data.
  const reachedTime = reachedMs === undefined ? undefined : new Date(reachedMs).toISOString();
  if (phase === "Promoted")
    return { standby: dropAbsent({ phase, reachedTime, promotedTime: formatMoment(promotedMs) }) };
  // A newly elected manager does not know the standby's `reachedTime` until the replicator reports,
  // so keep the values from the previous status.
  if (reachedMs === undefined && standby.reportedMs === undefined) return { standby: { ...before, phase } };
  const updateTime = reachedTime && formatMoment(observation.nowMs);
  return { standby: dropAbsent({ phase, reachedTime, lagSeconds, updateTime }) };
}

/**
 * Whether `status.standby` was updated within `UPDATE_INTERVAL_MS`,
 * and neither the standby's phase nor the spec has changed since.
 */
function isRecent({ live, nowMs }: TableObservation, standby: StandbyStatus): boolean {
  const { standby: before, observedGeneration } = live.status ?? {};
  const ageMs = nowMs - Date.parse(before?.updateTime ?? "");
  const isAlike = before?.phase === standby.state && standby.reachedMs !== undefined;
  return isAlike && observedGeneration === live.metadata.generation && ageMs >= 0 && ageMs < UPDATE_INTERVAL_MS;
}

export function standbyConditions(observation: TableObservation, facts: Facts): Condition[] {
  const { live, spec } = observation;
  const isDue = isStandbyDue(observation, facts.known);
  if (!isDue && live.status?.standby === undefined && !ownStandbyOf(observation, facts.known)) return [];
  if (!isDue) {
    const ended = makeCondition(REPLICATING, false, { reason: PROMOTED, message: "the table has been promoted" });
    return [...(spec.replicaOf ? [ended] : []), ...describePromotion(observation, facts.known)];
  }
  const replicating = judgeReplicating(observation, facts);
  const why = { reason: "Promoting", message: (facts.blocker ?? replicating).message } as const;
  return [replicating, ...(spec.replicaOf?.promote ? [makeCondition(PROMOTED, false, why)] : [])];
}

function describePromotion(observation: TableObservation, known: TableReply | undefined): Condition[] {
  const standby = ownStandbyOf(observation, known);
  const { reachedTime = "its last moment", promotedTime } = standbyPartOf(observation, known).standby ?? {};
  if (promotedTime === undefined) return [];
  const before = findBefore(observation, PROMOTED);
  if (!standby && before?.status === "True") return [before];
  const expired = standby?.expired && formatExpired(standby.expired);
  const except = expired ? `, except ${expired} whose expiry has passed since` : "";
  const opened = `the table accepts writes, and has the source's data up to ${reachedTime}${except}`;
  const why: Why = standby?.shortfall
    ? { reason: PROMOTED_WITH_SHORTFALL, message: `${opened}: ${standby.shortfall.message}` }
    : { reason: PROMOTED, message: opened };
  return [makeCondition(PROMOTED, true, why)];
}

function findBefore({ live }: TableObservation, type: string): Condition | undefined {
  return live.status?.conditions?.find((condition) => condition.type === type);
}

function judgeReplicating(observation: TableObservation, { known, blocker, replicatorFault }: Facts): Condition {
  const { manager } = observation;
  const condition = (status: Condition["status"], why: Why) => makeCondition(REPLICATING, status, why);
  const before = findBefore(observation, REPLICATING);
  if (manager.kind === "Unavailable" && manager.reason === SUSPENDED)
    return condition("Unknown", { reason: SUSPENDED, message: manager.message });
  if (replicatorFault) return condition("False", replicatorFault);
  if (manager.kind === "Unavailable") {
    const why = { reason: "ManagerUnavailable", message: manager.message } as const;
    return (manager.isBrief && before) || condition("Unknown", why);
  }
  const standby = ownStandbyOf(observation, known);
  if (!standby) {
    const message = `the managers have not accepted replicaOf: ${blocker?.message ?? "they do not report the standby"}`;
    return condition("Unknown", { reason: "NotAccepted", message });
  }
  const why = describeStandby(standby);
  const status = standby.problem ? "False" : standby.state === "Waiting" ? "Unknown" : "True";
  // Reuse the previous condition if it is recent and has the same reason.
  // The message may contain the current lag, and would otherwise cause a status write at every poll.
  return before?.reason === why.reason && isRecent(observation, standby) ? before : condition(status, why);
}

function describeStandby({ state, problem, copy }: StandbyStatus): Why {
  if (problem)
    return { reason: reportedReason(problem.reason), message: formatFinding({ text: problem.message, remedy: "" }) };
  // Round down to steps of 10 %, because each new message costs a status write.
  const done = copy?.totalSlots ? `; ${10 * Math.floor((10 * copy.doneSlots) / copy.totalSlots)} % are done` : "";
  switch (state) {
    case "Waiting":
      return { reason: "WaitingForSource", message: "waiting for the replicator to find the source in the archive" };
    case "Filling":
      return { reason: state, message: `copying the source's slots, and refusing reads until then${done}` };
    case "Following":
      return { reason: state, message: "applying the source's archive; status.standby shows the moment reached" };
    case "Repairing":
      return { reason: state, message: `copying slots again, while the table stays at its last moment${done}` };
    case "Promoting":
      return { reason: state, message: `applying the last of the archive before the table accepts writes${done}` };
    case "Promoted":
      return { reason: state, message: "the table has been promoted" };
  }
}

/** Whether the table is a standby that has not finished its first copy of the source. Such a standby refuses reads. */
export function isUnfilled(known: TableReply | undefined): boolean {
  const { state, reachedMs, copy } = known?.standby ?? {};
  if (state === "Promoting") return reachedMs === undefined && copy?.cause === "Fill";
  return state === "Waiting" || state === "Filling";
}

/** The `Available` condition of a standby that is not filled yet. It refuses reads even if all its slots have leaders. */
export const UNFILLED = makeCondition("Available", false, {
  reason: "Filling",
  message: "the standby refuses reads until it is filled",
});

/** The blocker that keeps a standby's `Ready` false during its first fill, and during a promotion until the table accepts writes. */
export function awaitStandby(observation: TableObservation, { known, replicatorFault }: Facts): Blocker | undefined {
  const standby = isStandbyDue(observation, known) ? ownStandbyOf(observation, known) : undefined;
  if (!standby) return undefined;
  const isPromoting = observation.spec.replicaOf?.promote !== undefined;
  if (!isPromoting && !isUnfilled(known)) return undefined;
  const { reason, message } = replicatorFault ?? describeStandby(standby);
  const isFault = replicatorFault !== undefined || standby.problem !== undefined;
  if (isPromoting) return retry("Promoting", isFault ? `${reason}: ${message}` : message, POLL_MS);
  return retry(reason, message, FILL_POLL_MS);
}

/**
 * Returns when the replicator last reported copying slots without a problem, or 0.
 * This keeps a long copy from counting as `Stalled`.
 */
export function lastCopiedMs(known: TableReply | undefined): number {
  const { copy, problem, reportedMs = 0 } = known?.standby ?? {};
  return copy && !problem ? reportedMs : 0;
}
