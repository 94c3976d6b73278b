/**
 * What people are told of an object, from its status as it was and as it was written now: one event for each thing that
 * they would want to know. Pure.
 */

import type { RequestedSpec } from "../../../node/meta/manager-api.ts";
import type { Condition } from "../../kube/core/status-change.ts";
import {
  describeLoginChange,
  describeMembership,
  describeQuotaChange,
} from "../../manager/insight/core/table-changes.ts";
import { BACKUP_HEALTHY, NAMED_BACKUPS_DISABLED } from "./backup-status.ts";
import { CLOCK_SKEWED } from "./clock-condition.ts";
import { MAJORITY_LOST } from "./conditions.ts";
import { ENGINE_BLOCKED } from "./engine-status.ts";
import { INCIDENT_CONDITIONS } from "./failover-conditions.ts";
import { REBUILD_ALLOWED } from "./metadata-rebuild.ts";
import { MONITORING_APPLIED } from "./monitoring-status.ts";
import { INDEX_BUILDING, ORDERED_KEYS_READY } from "./ordered-keys-status.ts";
import { TABLES_ORPHANED } from "./orphaned-tables.ts";
import { ENGINE_APPLIED } from "./plan-engine.ts";
import { ACCESS_AT_RISK, FIELDS_REFUSED, QUOTA_REACHED } from "./table-conditions.ts";
import { DISK_SPACE_LOW, WRITE_FAULT_REASONS } from "./write-faults.ts";

export interface News {
  readonly type: "Normal" | "Warning";
  readonly reason: string;
  readonly action: string;
  readonly message: string;
}

interface Told {
  readonly conditions?: readonly Condition[] | undefined;
}

interface ToldCluster extends Told {
  readonly featureLevel?: string | undefined;
  readonly slots?: { readonly withLeader?: number | undefined } | undefined;
  readonly move?: object | undefined;
  readonly clusterID?: string | undefined;
  readonly nodes?: { readonly current?: number | undefined } | undefined;
}

/** Conditions that are present only while they hold, whose begin is worth an event. */
const BEGINS: Readonly<Record<string, News["type"]>> = {
  Updating: "Normal",
  DataAtRisk: "Warning",
  ProcessEnded: "Warning",
  PasswordDoubtful: "Warning",
  MemoryAtRisk: "Warning",
  CertificateAtRisk: "Warning",
  NodeNearlyFull: "Warning",
  RangeTooLarge: "Warning",
  RangeTooHot: "Warning",
  [FIELDS_REFUSED]: "Warning",
  [ACCESS_AT_RISK]: "Warning",
  [QUOTA_REACHED]: "Warning",
  [DISK_SPACE_LOW]: "Warning",
  [CLOCK_SKEWED]: "Warning",
  [NAMED_BACKUPS_DISABLED]: "Warning",
  [REBUILD_ALLOWED]: "Warning",
};
/** Those of which other words are another event: one more end, other slots that are lost. */
const TOLD_ANEW: ReadonlySet<string> = new Set(["DataAtRisk", "ProcessEnded", FIELDS_REFUSED]);

interface ToldTable extends Told {
  readonly dynamicUsers?: readonly string[] | undefined;
  readonly restore?: { readonly time?: string | undefined; readonly completionTime?: string | undefined } | undefined;
}

export function newsOfTable(before: ToldTable | undefined, after: ToldTable): News[] {
  // A lost majority changes both Available and Ready, and a refused field both FieldsRefused and Ready.
  const refused = find(after, FIELDS_REFUSED)?.message.split("\n") ?? [];
  const progress = newsOfProgress(before, after).filter(
    ({ reason, message }) => reason !== MAJORITY_LOST && !refused.includes(message),
  );
  return [
    ...newsOfBegins(before, after),
    ...newsOfMajority(before, after),
    ...newsOfRestore(before, after),
    ...newsOfIndex(before, after),
    ...newsOfDynamicUsers(before, after),
    ...progress,
  ];
}

/** The events for a spec that the managers have just accepted in place of `before`. */
export function newsOfSpec(before: RequestedSpec, after: RequestedSpec): News[] {
  const [quota, users] = [describeQuotaChange(before.quota, after.quota), describeLoginChange(before, after)];
  const news = { type: "Normal", action: "Update" } as const;
  return [
    ...(quota === undefined ? [] : [{ ...news, reason: "QuotaChanged" as const, message: quota }]),
    ...(users === undefined ? [] : [{ ...news, reason: "UsersChanged" as const, message: users }]),
  ];
}

function newsOfDynamicUsers(before: ToldTable | undefined, after: ToldTable): News[] {
  const change = describeMembership(before?.dynamicUsers ?? [], after.dynamicUsers ?? []);
  if (change === undefined) return [];
  return [{ type: "Normal", reason: "UsersChanged", action: "Update", message: `ACL SETUSER users: ${change}` }];
}

function newsOfRestore(before: ToldTable | undefined, after: ToldTable): News[] {
  const { time = "the requested moment", completionTime } = after.restore ?? {};
  if (completionTime === undefined || before?.restore?.completionTime !== undefined) return [];
  const message = `the restore to ${time} completed at ${completionTime}`;
  return [{ type: "Normal", reason: "Restored", action: "Restore", message }];
}

/** A replica that restarts or moves is no news here. */
function newsOfIndex(before: Told | undefined, after: Told): News[] {
  const [was, is] = [find(before, ORDERED_KEYS_READY), find(after, ORDERED_KEYS_READY)];
  const news = { type: "Normal", action: "Index" } as const;
  if (is === undefined) {
    // While its cluster is gone, a table has no such condition either.
    const isKnown = find(after, "Available") !== undefined;
    return was && isKnown ? [{ ...news, reason: "IndexRemoved", message: "the ordered index is switched off" }] : [];
  }
  const isNew = was === undefined || (was.reason === INDEX_BUILDING && is.status === "True");
  return isNew ? [{ ...news, reason: is.reason, message: is.message }] : [];
}

function newsOfBackup(before: Told | undefined, after: Told): News[] {
  const [was, is] = [find(before, BACKUP_HEALTHY), find(after, BACKUP_HEALTHY)];
  if (is === undefined || is.status === "Unknown" || is.reason === was?.reason) return [];
  return [
    { type: is.status === "True" ? "Normal" : "Warning", reason: is.reason, action: "Backup", message: is.message },
  ];
}

function newsOfMajority(before: Told | undefined, after: Told): News[] {
  const is = find(after, "Available");
  const wasLost = find(before, "Available")?.reason === MAJORITY_LOST;
  // A suspension stops the nodes on purpose.
  if (is === undefined || is.status === "Unknown" || find(after, "Suspended")) return [];
  if (wasLost === (is.reason === MAJORITY_LOST)) return [];
  const news = { action: "Reconcile" };
  return wasLost
    ? [
        {
          ...news,
          type: "Normal",
          reason: "MajorityRestored",
          message: "every slot has a majority of its replicas again",
        },
      ]
    : [{ ...news, type: "Warning", reason: MAJORITY_LOST, message: is.message }];
}

/** What both have in common: `Ready` has another reason, with what it was before. */
export function newsOfProgress(before: Told | undefined, after: Told): News[] {
  const was = find(before, "Ready");
  const is = find(after, "Ready");
  if (is === undefined || was?.reason === is.reason) return [];
  const isStalled = find(after, "Stalled") !== undefined;
  // That one begins is no news beside its creation.
  const isAlarming = isStalled || WRITE_FAULT_REASONS.has(is.reason) || is.reason === "RestoreFailed";
  if (was === undefined && is.status !== "True" && !isAlarming) return [];
  const news = { action: "Reconcile", message: is.message };
  if (is.status !== "True") return [{ ...news, type: isAlarming ? "Warning" : "Normal", reason: is.reason }];
  if (find(before, "Stalled") === undefined) return [{ ...news, type: "Normal", reason: is.reason }];
  return [
    {
      ...news,
      type: "Normal",
      reason: "Healed",
      message: `${was?.reason ?? "the stall"} is over: ${is.message}`,
    },
  ];
}

export function newsOfCluster(before: ToldCluster | undefined, after: ToldCluster): News[] {
  const news: News[] = [];
  const add = (reason: string, message: string, type: News["type"] = "Normal") =>
    news.push({ type, reason, action: "Reconcile", message });
  if (before?.clusterID === undefined && after.clusterID !== undefined) {
    add("Created", `created the cluster ${after.clusterID}`);
  }
  const [had, has] = [before?.nodes?.current, after.nodes?.current];
  if (had !== undefined && has !== undefined && had > 0 && had !== has) add("Scaled", `${had} → ${has} nodes`);
  news.push(...newsOfBegins(before, after), ...newsOfMoves(before, after), ...newsOfBlockers(before, after));
  news.push(...newsOfMajority(before, after), ...newsOfBackup(before, after));
  for (const type of [...Object.values(INCIDENT_CONDITIONS), TABLES_ORPHANED]) {
    const [told, lines = []] = [before, after].map((status) => find(status, type)?.message.split("\n"));
    for (const line of lines) if (!told?.includes(line)) add(type, line, "Warning");
  }
  for (const type of ["ReplicasSpread", MONITORING_APPLIED]) {
    const is = find(after, type);
    if (is?.status === "False" && is.reason !== find(before, type)?.reason) add(is.reason, is.message, "Warning");
  }
  const level = find(after, "FailoverEnabled");
  // A new cluster passes through level 1, too, before it leads any slot.
  const hasRisen = Number(after.featureLevel) > Number(before?.featureLevel || Number.NaN);
  if (level?.status === "True" && hasRisen && before?.slots?.withLeader) add("FeatureLevelRaised", level.message);
  const updated = find(before, "Updating");
  if (updated && find(after, "Updating") === undefined) {
    if (updated.reason === "ApplyingOptions") add("OptionsApplied", "all nodes use the current options");
    else add("Updated", "all pods match the spec");
  }
  if (find(before, "CredentialsApplied")?.status === "False" && find(after, "CredentialsApplied")?.status === "True") {
    add("CredentialsApplied", "all nodes use the current passwords");
  }
  if (find(before, DISK_SPACE_LOW) && !find(after, DISK_SPACE_LOW) && !find(after, "Suspended")) {
    add("DiskSpaceRecovered", "all nodes have enough disk space again");
  }
  // A full disk changes both DiskSpaceLow and Ready.
  const isNew = ({ reason }: News): boolean => reason !== "DiskFull" || !news.some((one) => one.reason === reason);
  return [...news, ...newsOfProgress(before, after).filter(isNew)];
}

/** One event for each node that newly reports why it cannot convert. */
function newsOfBlockers(before: Told | undefined, after: Told): News[] {
  const linesOf = (status: Told | undefined): string[] =>
    find(status, ENGINE_APPLIED)?.message.split("\n").slice(1) ?? [];
  const known = linesOf(before);
  return linesOf(after)
    .filter((line) => !known.includes(line))
    .map((message) => ({ type: "Warning", reason: ENGINE_BLOCKED, action: "Update", message }));
}

function newsOfMoves(before: ToldCluster | undefined, after: ToldCluster): News[] {
  const news: News[] = [];
  const add = (reason: string, message: string, type: News["type"] = "Normal") =>
    news.push({ type, reason, action: "Move", message });
  if (after.move && !before?.move) add("MovesStarted", "replicas are moving; status.move.percent shows the progress");
  const { reason = "", message = "" } = find(after, "Balanced") ?? {};
  const isBlocked = reason === "InsufficientCapacity" || reason === "MoveBlocked";
  if (isBlocked && find(before, "Balanced")?.reason !== reason) add(reason, message, "Warning");
  if (!isBlocked && before?.move && !after.move) add("MovesEnded", `the moves have finished: ${message}`);
  return news;
}

function newsOfBegins(before: Told | undefined, after: Told): News[] {
  return Object.entries(BEGINS).flatMap(([condition, type]) => {
    const is = find(after, condition);
    const was = find(before, condition);
    const isSame = was?.reason === is?.reason && (!TOLD_ANEW.has(condition) || was?.message === is?.message);
    if (is?.status !== "True" || isSame) return [];
    return [{ type, reason: is.reason, action: "Reconcile", message: is.message }];
  });
}

function find(status: Told | undefined, type: string): Condition | undefined {
  return status?.conditions?.find((condition) => condition.type === type);
}
