/** Derives a resource's events from the difference between its old and new status. A changed message alone causes no event. Pure. */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { RequestedSpec } from "../../../../node/meta/api/manager-api.ts";
import { rowOf } from "../../../diagnosis/reasons.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import {
  describeLoginChange,
  describeMembership,
  describePriorityChange,
  describeQuotaChange,
} from "../../../manager/insight/core/table-changes.ts";
import { BACKUP_HEALTHY, NAMED_BACKUPS_DISABLED } from "../../backup/core/backup-status.ts";
import { REBUILD_ALLOWED } from "../../cluster/core/metadata-rebuild.ts";
import { MAJORITY_LOST } from "../../core/conditions.ts";
import { findNewNotices, type Notice, type ReportedStatus } from "../../core/health/notices.ts";
import type { ConditionType } from "../../core/reasons/condition-types.ts";
import type { EventReason } from "../../core/reasons/event-reasons.ts";
import { type ReportedName, reportedReason } from "../../core/reasons/reported-reason.ts";
import { isFinal } from "../../core/task.ts";
import { SCALE_OUT_BLOCKED, SCALE_OUT_WAITS, SCALING_OUT } from "../../pods/core/scale-out.ts";
import { PROMOTED, PROMOTED_WITH_SHORTFALL, REPLICATING } from "../../standby/core/standby-status.ts";
import { INDEX_BUILDING, ORDERED_KEYS_READY } from "../../table/core/ordered-keys-status.ts";
import { READ_ONLY } from "../../table/core/read-only-status.ts";
import { ACCESS_AT_RISK, FIELDS_REFUSED } from "../../table/core/table-conditions.ts";
import { MONITORING_APPLIED } from "./monitoring-status.ts";

export interface StatusEvent {
  readonly type: "Normal" | "Warning";
  readonly reason: EventReason | typeof MAJORITY_LOST | ReportedName;
  readonly action: string;
  readonly message: string;
}

interface ReportedCluster extends ReportedStatus {
  readonly featureLevel?: string | undefined;
  readonly slots?: { readonly withLeader?: number | undefined } | undefined;
  readonly move?: object | undefined;
  readonly clusterID?: string | undefined;
  readonly nodes?: Partial<Readonly<Record<"current" | "desired", number | undefined>>> | undefined;
}

/**
 * Maps a condition to the type of event to emit when the condition becomes True or changes its reason.
 * Conditions that show findings are not listed, because core/health/notices.ts decides on their events.
 */
const BEGINS: Readonly<Partial<Record<ConditionType, StatusEvent["type"]>>> = {
  Updating: "Normal",
  PasswordDoubtful: "Warning",
  MemoryAtRisk: "Warning",
  CertificateAtRisk: "Warning",
  [ACCESS_AT_RISK]: "Warning",
  [NAMED_BACKUPS_DISABLED]: "Warning",
  [REBUILD_ALLOWED]: "Warning",
  [SCALE_OUT_BLOCKED]: "Warning",
};

interface ReportedTable extends ReportedStatus {
  readonly quota?:
    | { readonly summary?: string | undefined; readonly evictionStartTime?: string | undefined }
    | undefined;
  readonly dynamicUsers?: readonly string[] | undefined;
  readonly restore?: { readonly time?: string | undefined; readonly completionTime?: string | undefined } | undefined;
  readonly standby?: { readonly promotedTime?: string | undefined } | undefined;
}

export function eventsOfTable(
  before: ReportedTable | undefined,
  after: ReportedTable,
  notices: readonly Notice[] = [],
): StatusEvent[] {
  const events = [
    ...eventsOfNotices(before, after, notices),
    ...eventsOfBegins(before, after),
    ...eventsOfMajority(before, after),
    ...eventsOfRestore(before, after),
    ...eventsOfStandby(before, after),
    ...eventsOfIndex(before, after),
    ...eventsOfReadOnly(before, after),
    ...eventsOfDynamicUsers(before, after),
    ...eventsOfEviction(before, after),
  ];
  // If `Ready` has the same reason as the condition `FieldsRefused`, skip its event. That condition has already caused one.
  return withProgress(
    events,
    eventsOfProgress(before, after).filter(({ reason }) => reason !== find(after, FIELDS_REFUSED)?.reason),
  );
}

/**
 * Returns `events`, followed by the events about `Ready` in `progress`. An event about `Ready` is dropped if a Warning in
 * `events` has the same reason, so that a problem such as a full disk is reported once.
 */
function withProgress(events: readonly StatusEvent[], progress: readonly StatusEvent[]): StatusEvent[] {
  const warned = new Set(events.filter(({ type }) => type === "Warning").map(({ reason }) => reason));
  return [...events, ...progress.filter(({ reason }) => !warned.has(reason))];
}

function eventsOfNotices(
  before: ReportedStatus | undefined,
  after: ReportedStatus,
  notices: readonly Notice[],
): StatusEvent[] {
  return findNewNotices(before, after, notices).map(({ reason, message }) => ({
    type: "Warning",
    reason: reportedReason(reason),
    action: "Reconcile",
    message,
  }));
}

/** Returns the events for a change of a table's spec that the managers have just accepted. */
export function eventsOfSpec(before: RequestedSpec, after: RequestedSpec): StatusEvent[] {
  const [quota, users] = [describeQuotaChange(before.quota, after.quota), describeLoginChange(before, after)];
  const priority = describePriorityChange(before.priority, after.priority);
  const common = { type: "Normal", action: "Update" } as const;
  return [
    ...(quota === undefined ? [] : [{ ...common, reason: "QuotaChanged" as const, message: quota }]),
    ...(priority === undefined ? [] : [{ ...common, reason: "PriorityChanged" as const, message: priority }]),
    ...(before.readOnly && !after.readOnly
      ? [{ ...common, reason: "WritesAllowed" as const, message: "the table is no longer read-only" }]
      : []),
    ...(users === undefined ? [] : [{ ...common, reason: "UsersChanged" as const, message: users }]),
  ];
}

function eventsOfReadOnly(before: ReportedStatus | undefined, after: ReportedStatus): StatusEvent[] {
  const is = find(after, READ_ONLY);
  if (is?.status !== "True" || find(before, READ_ONLY)?.status === "True") return [];
  return [{ type: "Normal", reason: reportedReason(is.reason), action: "Update", message: is.message }];
}

function eventsOfDynamicUsers(before: ReportedTable | undefined, after: ReportedTable): StatusEvent[] {
  const change = describeMembership(before?.dynamicUsers ?? [], after.dynamicUsers ?? []);
  if (change === undefined) return [];
  return [{ type: "Normal", reason: "UsersChanged", action: "Update", message: `ACL SETUSER users: ${change}` }];
}

function eventsOfEviction(before: ReportedTable | undefined, { quota }: ReportedTable): StatusEvent[] {
  const time = quota?.evictionStartTime;
  if (time === undefined || time === before?.quota?.evictionStartTime) return [];
  const message = `the table started to evict keys at ${time}, to stay within quota.maxBytes (${quota?.summary})`;
  return [{ type: "Normal", reason: "EvictionStarted", action: "Evict", message }];
}

function eventsOfRestore(before: ReportedTable | undefined, after: ReportedTable): StatusEvent[] {
  const { time = "the requested moment", completionTime } = after.restore ?? {};
  if (completionTime === undefined || before?.restore?.completionTime !== undefined) return [];
  const message = `the restore to ${time} completed at ${completionTime}. Users made by ACL SETUSER are not restored: the Job's log names them`;
  return [{ type: "Normal", reason: "Restored", action: "Restore", message }];
}

function eventsOfStandby(before: ReportedTable | undefined, after: ReportedTable): StatusEvent[] {
  const promoted = find(after, PROMOTED);
  if (promoted?.status === "True") {
    if (before?.standby?.promotedTime !== undefined) return [];
    const type = promoted.reason === PROMOTED_WITH_SHORTFALL ? "Warning" : "Normal";
    return [{ type, reason: reportedReason(promoted.reason), action: "Promote", message: promoted.message }];
  }
  const is = find(after, REPLICATING);
  if (is === undefined || is.status === "Unknown" || is.reason === find(before, REPLICATING)?.reason) return [];
  // Skip the event if the `Ready` event already has the same reason.
  if (is.status === "True" && is.reason === find(after, "Ready")?.reason) return [];
  const type = is.status === "True" ? "Normal" : "Warning";
  return [{ type, reason: reportedReason(is.reason), action: "Replicate", message: is.message }];
}

/** The events for an ordered index that is switched on, completed or removed. A replica that restarts or moves causes none. */
function eventsOfIndex(before: ReportedStatus | undefined, after: ReportedStatus): StatusEvent[] {
  const [was, is] = [find(before, ORDERED_KEYS_READY), find(after, ORDERED_KEYS_READY)];
  const common = { type: "Normal", action: "Index" } as const;
  if (is === undefined) {
    // If the condition `OrderedKeysReady` has disappeared, the index was normally removed.
    // But it also disappears, together with `Available`, if the table's cluster is gone. Emit no event in that case.
    const isKnown = find(after, "Available") !== undefined;
    return was && isKnown ? [{ ...common, reason: "IndexRemoved", message: "the ordered index is switched off" }] : [];
  }
  const isNew = was === undefined || (was.reason === INDEX_BUILDING && is.status === "True");
  return isNew ? [{ ...common, reason: reportedReason(is.reason), message: is.message }] : [];
}

function eventsOfBackup(before: ReportedStatus | undefined, after: ReportedStatus): StatusEvent[] {
  const [was, is] = [find(before, BACKUP_HEALTHY), find(after, BACKUP_HEALTHY)];
  if (is === undefined || is.status === "Unknown" || is.reason === was?.reason) return [];
  return [
    {
      type: is.status === "True" ? "Normal" : "Warning",
      reason: reportedReason(is.reason),
      action: "Backup",
      message: is.message,
    },
  ];
}

function eventsOfMajority(before: ReportedStatus | undefined, after: ReportedStatus): StatusEvent[] {
  const is = find(after, "Available");
  const wasLost = find(before, "Available")?.reason === MAJORITY_LOST;
  // Emit no event for a suspended cluster, whose nodes were stopped on purpose.
  if (is === undefined || is.status === "Unknown" || find(after, "Suspended")) return [];
  if (wasLost === (is.reason === MAJORITY_LOST)) return [];
  const common = { action: "Reconcile" };
  return wasLost
    ? [
        {
          ...common,
          type: "Normal",
          reason: "MajorityRestored",
          message: "every slot has a majority of its replicas again",
        },
      ]
    : [{ ...common, type: "Warning", reason: MAJORITY_LOST, message: is.message }];
}

/** Returns the event to record when the reason of a resource's `Ready` condition changes, or a wait becomes a failure. */
export function eventsOfProgress(before: ReportedStatus | undefined, after: ReportedStatus): StatusEvent[] {
  const was = find(before, "Ready");
  const is = find(after, "Ready");
  if (is === undefined) return [];
  const isStalled = find(after, "Stalled") !== undefined;
  // The reason can stay the same while a wait turns into a failure, as `Conflict` does at its deadline. That needs an event too.
  const hasJustFailed = isStalled && isFinal(is.reason) && find(before, "Stalled") === undefined;
  if (was?.reason === is.reason && !hasJustFailed) return [];
  // A new object is normally not ready at first, so it gets an event only if the reason is alarming.
  // `SlotsWithoutLeader` does not count as an error here, because every new table briefly has slots without a leader.
  const isError = rowOf(is.reason)?.severity === "error" && is.reason !== "SlotsWithoutLeader";
  const isAlarming = isStalled || isError || is.reason === "RestoreFailed";
  if (was === undefined && is.status !== "True" && !isAlarming) return [];
  const common = { action: "Reconcile", message: is.message };
  if (is.status !== "True")
    return [{ ...common, type: isAlarming ? "Warning" : "Normal", reason: reportedReason(is.reason) }];
  if (find(before, "Stalled") === undefined) return [{ ...common, type: "Normal", reason: reportedReason(is.reason) }];
  return [
    {
      ...common,
      type: "Normal",
      reason: "Healed",
      message: `${was?.reason ?? "the stall"} is over: ${is.message}`,
    },
  ];
}

export function eventsOfCluster(
  before: ReportedCluster | undefined,
  after: ReportedCluster,
  notices: readonly Notice[] = [],
): StatusEvent[] {
  const events: StatusEvent[] = [];
  const add = (reason: StatusEvent["reason"], message: string, type: StatusEvent["type"] = "Normal") =>
    events.push({ type, reason, action: "Reconcile", message });
  if (before?.clusterID === undefined && after.clusterID !== undefined) {
    add("Created", `created the cluster ${after.clusterID}`);
  }
  const step = find(after, SCALING_OUT);
  if (step && (after.nodes?.desired ?? 0) > (before?.nodes?.desired ?? 0)) add("NodesAdded", step.message);
  const [had, has] = [before?.nodes?.current, after.nodes?.current];
  if (had !== undefined && has !== undefined && had > 0 && had !== has)
    add("Scaled", `${had} → ${countOf(has, "node")}`);
  events.push(
    ...eventsOfNotices(before, after, notices),
    ...eventsOfBegins(before, after),
    ...eventsOfMoves(before, after),
  );
  events.push(...eventsOfMajority(before, after), ...eventsOfBackup(before, after));
  for (const type of ["ReplicasSpread", MONITORING_APPLIED]) {
    const is = find(after, type);
    if (is?.status === "False" && is.reason !== find(before, type)?.reason)
      add(reportedReason(is.reason), is.message, "Warning");
  }
  if (Number(after.featureLevel) > Number(before?.featureLevel || Number.NaN))
    add("FeatureLevelRaised", `the feature level is now ${after.featureLevel}, and cannot be lowered`);
  const updated = find(before, "Updating");
  if (updated && find(after, "Updating") === undefined) {
    if (updated.reason === "ApplyingOptions") add("OptionsApplied", "all nodes use the current options");
    else add("Updated", "all pods match the spec");
  }
  if (find(before, "CredentialsApplied")?.status === "False" && find(after, "CredentialsApplied")?.status === "True") {
    add("CredentialsApplied", "all nodes use the current passwords");
  }
  if (find(before, "DiskSpaceLow") && !find(after, "DiskSpaceLow") && !find(after, "Suspended")) {
    add("DiskSpaceRecovered", "all nodes have enough disk space again");
  }
  return withProgress(events, eventsOfProgress(before, after));
}

function eventsOfMoves(before: ReportedCluster | undefined, after: ReportedCluster): StatusEvent[] {
  const events: StatusEvent[] = [];
  const add = (reason: StatusEvent["reason"], message: string, type: StatusEvent["type"] = "Normal") =>
    events.push({ type, reason, action: "Move", message });
  if (after.move && !before?.move) add("MovesStarted", "replicas are moving; status.move.percent shows the progress");
  const { reason = "", message = "" } = find(after, "Balanced") ?? {};
  const isBlocked = (rowOf(reason)?.severity ?? "info") !== "info";
  if (isBlocked && find(before, "Balanced")?.reason !== reason) add(reportedReason(reason), message, "Warning");
  if (!isBlocked && before?.move && !after.move) add("MovesEnded", `the moves have finished: ${message}`);
  return events;
}

function eventsOfBegins(before: ReportedStatus | undefined, after: ReportedStatus): StatusEvent[] {
  return Object.entries(BEGINS).flatMap(([condition, type]) => {
    const is = find(after, condition);
    if (is?.status !== "True" || is.reason === find(before, condition)?.reason) return [];
    const common = { reason: reportedReason(is.reason), action: "Reconcile", message: is.message };
    return [{ ...common, type: SCALE_OUT_WAITS.includes(is.reason) ? "Normal" : type }];
  });
}

function find(status: ReportedStatus | undefined, type: string): Condition | undefined {
  return status?.conditions?.find((condition) => condition.type === type);
}
