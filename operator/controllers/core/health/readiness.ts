/** Derives `Ready`, `Available` and `ReplicationHealthy` from findings. Each condition lists the most harmful finding first. Pure. */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { SlotCounts } from "../../../../node/meta/api/manager-api.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { makeCondition } from "../conditions.ts";
import { reportedReason } from "../reasons/reported-reason.ts";
import { BLOCKED_RETRY_MS, type Blocker, POLL_MS, retry } from "../task.ts";
import { findingsOfCondition, formatFinding, formatFindings, type Health, type ShownFinding } from "./health.ts";

const MAX_CAUSES = 3;

export interface Readiness {
  /** The problem that makes clients' commands fail now. It is reported before any other blocker. */
  readonly harm: Blocker | undefined;
  /** A problem that keeps the resource from being ready, but does not make clients' commands fail. */
  readonly wait: Blocker | undefined;
}

/**
 * Derives the blockers of `Ready` from the findings.
 * @param isServing false during the resource's first start. It has no clients yet, so no finding is returned as `harm`.
 */
export function judgeReadiness(health: Health, isServing: boolean): Readiness {
  const unplaced = new Set(health.flatMap(({ reason, tables }) => (reason === "TableNotPlaced" ? tables : [])));
  const isHarm = ({ route, tables }: ShownFinding): boolean =>
    isServing && route.available !== undefined && !(tables.length > 0 && tables.every((name) => unplaced.has(name)));
  const causes = health.filter(({ route }) => route.ready !== undefined);
  const details = health.filter(({ route }) => route.isDetail);
  const harms = causes.filter(isHarm);
  const others = causes.filter((finding) => !isHarm(finding));
  return { harm: describeCauses(harms, details), wait: describeCauses(others, harms.length > 0 ? [] : details) };
}

function describeCauses(causes: Health, details: Health): Blocker | undefined {
  const [worst] = causes;
  if (worst?.route.ready === undefined) return undefined;
  // Leave the remedy out of the message for findings about replication.
  // Such findings come and go with every pod restart, and each change of the message costs a status write.
  const describe = (finding: ShownFinding): string =>
    formatFinding(finding.route.condition === "ReplicationHealthy" ? { ...finding, remedy: "" } : finding);
  const message = [...causes.slice(0, MAX_CAUSES), ...details.slice(0, MAX_CAUSES)].map(describe).join("; ");
  // Retry slowly for a disk or network fault, which needs manual action.
  // Retry quickly for unhealthy slots, which usually recover within seconds.
  const isLasting = worst.route.available !== undefined && worst.slots === undefined;
  return retry(reportedReason(worst.route.ready), message, isLasting ? BLOCKED_RETRY_MS : POLL_MS);
}

/**
 * Builds the `Available` condition.
 * @param hasNodes whether the cluster has a ready node. A cluster without one is unavailable even if it has no tables.
 */
export function judgeAvailable(health: Health, { total, withLeader }: SlotCounts, hasNodes = true): Condition {
  const causes = health.filter(({ route }) => route.available !== undefined);
  const worst = causes[0]?.route.available;
  const led = `${withLeader} of ${countOf(total, "slot has", "slots have")} a leader`;
  if (worst === undefined) {
    const isServed = withLeader === total && hasNodes;
    return makeCondition("Available", isServed, {
      reason: isServed ? "AllSlotsLed" : "SlotsWithoutLeader",
      message: led,
    });
  }
  // Prefer `NoFailoverCandidate` to `SlotsWithoutLeader`, because it also says that manual action is needed.
  const isBlocked = worst === "SlotsWithoutLeader" && causes.some(({ reason }) => reason === "NoFailoverCandidate");
  const reason = isBlocked ? "NoFailoverCandidate" : reportedReason(worst);
  return makeCondition("Available", false, { reason, message: formatFindings(causes) });
}

/**
 * Builds the condition `ReplicationHealthy`. Lagging replicas are detected from `underReplicated` instead of the findings,
 * because a table with a worse fault gets no `ReplicasBehind` finding. A slot that runs on one copy is under-replicated too.
 */
export function judgeReplication(health: Health, { underReplicated }: SlotCounts): Condition {
  const findings = findingsOfCondition(health, "ReplicationHealthy");
  const other = findings.find(({ reason }) => reason !== "ReplicasBehind" && reason !== "SlotsOnOneCopy");
  if (other) {
    return makeCondition("ReplicationHealthy", false, {
      reason: reportedReason(other.reason),
      message: formatFindings(findings),
    });
  }
  const isHealthy = underReplicated === 0;
  const message = `${countOf(underReplicated, "slot has", "slots have")} fewer replicas in sync than wanted`;
  return makeCondition("ReplicationHealthy", isHealthy, { reason: isHealthy ? "InSync" : "ReplicasBehind", message });
}
