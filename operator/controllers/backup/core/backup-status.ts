/** Computes a PikaCluster's `status.backup` and backup conditions from the manager's report and the archiver's pod. Pure. */

import type { V1Deployment } from "@kubernetes/client-node";
import { dropAbsent } from "../../../../node/base/plain-data.ts";
import { formatMoment } from "../../../../node/base/text/format-time.ts";
import type { BackupStatus } from "../../../../node/meta/api/backup-api.ts";
import type { KubeObject, Wire } from "../../../kube/core/api-object.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { findRefusalOf } from "../../cluster/core/spec-parts.ts";
import type { ClusterObservation, ClusterStatus, Pod } from "../../core/cluster-observation.ts";
import { makeCondition, SUSPENDED, type Why } from "../../core/conditions.ts";
import { findingsOfCondition, formatFinding, formatFindings, healthOfCluster } from "../../core/health/health.ts";
import { reportedReason } from "../../core/reasons/reported-reason.ts";
import type { Blocker } from "../../core/task.ts";
import { diagnosePod, findUnreachable } from "../../pods/core/diagnose-pods.ts";

export const BACKUP_HEALTHY = "BackupHealthy";
export const NAMED_BACKUPS_DISABLED = "NamedBackupsDisabled";

export type Deployment = KubeObject & Pick<Wire<V1Deployment>, "status">;

export interface ArchiverFacts {
  /** Why the archiver cannot be created or updated. */
  readonly fault: Blocker | undefined;
  /** Why the operator cannot send the managers the list of PikaBackups, which retention must keep. */
  readonly holdFault: Blocker | undefined;
  readonly deployment: Deployment | undefined;
  readonly pods: readonly Pod[];
}

/**
 * The latest restorable time advances constantly.
 * To save status writes, `status.backup` is updated only once it has moved this far.
 */
const WINDOW_STEP_MS = 60_000;

export function backupPartOf(observation: ClusterObservation): Pick<ClusterStatus, "backup"> {
  const before = observation.live.status?.backup;
  if (!observation.spec.backup) return {};
  const reported = reportedBackupOf(observation);
  if (!reported) return dropAbsent({ backup: before });
  const { restorableFromMs, restorableUntilMs, lastBaseCopyMs, lastDamageMs, check } = reported;
  // Round the window's start up and its end down to whole seconds, so that both reported times can be restored.
  const fromMs = Math.ceil((restorableFromMs ?? Number.NaN) / 1000) * 1000;
  const untilMs = Math.floor((restorableUntilMs ?? Number.NaN) / 1000) * 1000;
  const isNear = (nowMs: number, written = ""): boolean => {
    const movedMs = nowMs - Date.parse(written);
    return movedMs >= 0 && movedMs < WINDOW_STEP_MS;
  };
  const isKept = isNear(fromMs, before?.restorableFrom) && isNear(untilMs, before?.restorableUntil);
  const window = isKept
    ? { restorableFrom: before?.restorableFrom, restorableUntil: before?.restorableUntil }
    : fromMs <= untilMs && { restorableFrom: formatMoment(fromMs), restorableUntil: formatMoment(untilMs) };
  const backup = dropAbsent({
    ...window,
    lastBaseCopyTime: lastBaseCopyMs === undefined ? undefined : formatMoment(lastBaseCopyMs),
    lastCheckTime: check?.last && formatMoment(check.last.timeMs),
    lastCheckResult: check?.last?.result,
    lastDamageTime: lastDamageMs === undefined ? undefined : formatMoment(lastDamageMs),
  });
  return Object.keys(backup).length === 0 ? {} : { backup };
}

/**
 * Returns the backup status that the leading manager reports,
 * or undefined while no manager leads or the backup's health is unknown.
 */
function reportedBackupOf({ manager }: ClusterObservation): BackupStatus | undefined {
  const reported = manager.kind === "Leads" ? manager.status.backup : undefined;
  return reported?.health === "unknown" ? undefined : reported;
}

export function backupConditions(observation: ClusterObservation, facts: ArchiverFacts | undefined): Condition[] {
  if (!observation.spec.backup) return [];
  const disabled = facts?.holdFault && makeCondition(NAMED_BACKUPS_DISABLED, true, facts.holdFault);
  return [judgeHealth(observation, facts), ...(disabled ? [disabled] : [])];
}

function judgeHealth(observation: ClusterObservation, facts: ArchiverFacts | undefined): Condition {
  const { live, spec, manager } = observation;
  const condition = (status: Condition["status"], why: Why) => makeCondition(BACKUP_HEALTHY, status, why);
  if (spec.suspend) return condition("Unknown", { reason: SUSPENDED, message: "the cluster is suspended" });
  const fault = facts?.fault ?? findRefusalOf(observation.refused, "backup");
  if (fault) return condition("False", fault);
  const reported = reportedBackupOf(observation);
  // A problem that the archiver reports itself takes precedence over the managers' findings.
  // That keeps the archiver's problem code as the reason of `BackupHealthy`, as in earlier releases.
  const findings = reported?.problem ? [] : findingsOfCondition(healthOfCluster(observation), BACKUP_HEALTHY);
  if (findings[0])
    return condition("False", { reason: reportedReason(findings[0].reason), message: formatFindings(findings) });
  if (reported?.health === "healthy")
    return condition("True", { reason: "Archiving", message: `archiving to ${spec.backup?.url}` });
  const broken = facts && diagnoseDeployment(facts, observation.nowMs);
  if (broken) return condition("False", broken);
  if (reported?.problem) {
    const { reason, message } = reported.problem;
    const why = { reason: reportedReason(reason), message: formatFinding({ text: message, remedy: "" }) };
    return condition(reported.health === "failing" ? "False" : "Unknown", why);
  }
  const before = live.status?.conditions?.find(({ type }) => type === BACKUP_HEALTHY);
  if (manager.kind === "Unavailable") {
    return (
      (manager.isBrief && before) || condition("Unknown", { reason: "ManagerUnavailable", message: manager.message })
    );
  }
  const isSettling = manager.status.backup !== undefined;
  return (
    (isSettling && before) ||
    condition("Unknown", { reason: "Applying", message: "the managers have not applied spec.backup yet" })
  );
}

/** Returns the reason why the pod of the archiver or of a replicator does not run. */
export function diagnoseDeployment(
  { deployment, pods }: Pick<ArchiverFacts, "deployment" | "pods">,
  nowMs: number,
): Why | undefined {
  const refusal = deployment?.status?.conditions?.find(
    ({ type, status }) => type === "ReplicaFailure" && status === "True",
  );
  if (refusal) {
    return {
      reason: "PodsRefused",
      message: `Deployment ${deployment?.metadata.name} cannot create its pod: ${refusal.message}`,
    };
  }
  const active = pods.filter(({ status }) => status?.phase !== "Failed" && status?.phase !== "Succeeded");
  const staying = active.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  // Until a replacement pod runs, check the terminating pods too. The old pod may be on a dead machine, and still hold the volume
  // that the replacement needs.
  const suspects = staying.some(({ status }) => status?.phase === "Running") ? staying : active;
  const remedy = "a new pod replaces it once Kubernetes has evicted it and detached its volume, if it has one";
  return [...staying.map(diagnosePod), ...suspects.map((pod) => findUnreachable(pod, nowMs, remedy))].find(
    (diagnosis) => diagnosis !== undefined,
  );
}
