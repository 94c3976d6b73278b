/** Builds the conditions that exist only while they have findings, such as `DiskSpaceLow` and `Degraded`, and their events. Pure. */

import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import { REASONS, rowOf } from "../../../diagnosis/reasons.ts";
import { findSoleLeader } from "../../../diagnosis/rules/load.ts";
import type { TableObservation } from "../../table/core/table-observation.ts";
import type { ClusterObservation } from "../cluster-observation.ts";
import { makeCondition, SUSPENDED } from "../conditions.ts";
import { CONDITIONS, isConditionType } from "../reasons/condition-types.ts";
import { reportedReason, reportedType } from "../reasons/reported-reason.ts";
import { findingsOfCondition, formatFinding, formatFindings, type Health, type ShownFinding } from "./health.ts";
import { joinReports, keepConditions, type Notice, type Report, type ReportedStatus } from "./notices.ts";
import { DEGRADED } from "./routing.ts";

const DISK_SPACE_LOW = "DiskSpaceLow";
const NODE_NEARLY_FULL = "NodeNearlyFull";
/** The conditions that describe running processes. They are removed when the cluster is suspended. */
const OF_PROCESSES: readonly string[] = [DISK_SPACE_LOW, "DiskFillingUp", "IndexMemoryLow", "ClockSkewed", DEGRADED];
const OF_DISK_SPACE: readonly string[] = ["DiskFillingUp", DISK_SPACE_LOW, "DiskFull"];

const WARNING_TYPES: ReadonlySet<string> = new Set([
  DEGRADED,
  ...Object.values(REASONS).flatMap(({ condition }) => {
    if (condition === undefined || condition === "Ready") return [];
    return isConditionType(condition) && !CONDITIONS[condition].isOfFindings ? [] : [condition];
  }),
]);

export function warningsOfCluster(observation: ClusterObservation, health: Health): Report {
  const { live, spec, manager } = observation;
  if (manager.kind === "Unavailable") return keepWarnings(live.status, spec.suspend);
  return reportWarnings(health, live.status, isDiskUnknown(observation, health) ? DISK_SPACE_LOW : undefined);
}

/**
 * Whether the condition `DiskSpaceLow` must keep its previous value. That is so while a node that it lists is down or unready:
 * the node cannot report its disk, so the warning would wrongly clear.
 * The exception is a disk that has just become full, which is reported at once.
 */
function isDiskUnknown({ live, manager }: ClusterObservation, health: Health): boolean {
  const reported = live.status?.reported?.filter(({ condition }) => condition === DISK_SPACE_LOW) ?? [];
  const isFull = ({ reason }: { readonly reason: string }): boolean => reason === "DiskFull";
  if (manager.kind === "Unavailable" || (health.some(isFull) && !reported.some(isFull))) return false;
  const names = new Set(reported.flatMap(({ subjects }) => subjects));
  return manager.nodes.some(
    ({ name, state, isAlive, isReady }) => names.has(name) && state !== "retired" && !(isAlive && isReady),
  );
}

export function warningsOfTable(
  { live, spec, manager }: TableObservation,
  known: TableReply | undefined,
  health: Health,
): Report {
  if (manager.kind === "Unavailable") return keepWarnings(live.status, manager.reason === SUSPENDED);
  if (known?.isSettling) return keepWarnings(live.status, false);
  // `NodeNearlyFull` is about the one node that leads a `Together` table. During a hand-over there is no such node, so keep the
  // previous condition. Otherwise each hand-over would clear the warning, and then cause its event again.
  const isLeaderUnknown = spec.leaders === "Together" && !(known && findSoleLeader(known, manager.nodes));
  return reportWarnings(health, live.status, isLeaderUnknown ? NODE_NEARLY_FULL : undefined);
}

function keepWarnings(previous: ReportedStatus | undefined, isSuspended: boolean): Report {
  return keepConditions(previous, (type) => WARNING_TYPES.has(type) && !(isSuspended && OF_PROCESSES.includes(type)));
}

/**
 * Builds a condition for each type of warning that has findings.
 * @param unknown the type of a condition that cannot be evaluated now. That condition keeps its previous value.
 */
function reportWarnings(health: Health, previous: ReportedStatus | undefined, unknown: string | undefined): Report {
  return joinReports(
    [...WARNING_TYPES].map((type): Report => {
      if (type === unknown) return keepConditions(previous, (one) => one === type);
      const findings = findingsOfCondition(health, type);
      const [worst] = findings;
      if (worst === undefined) return { conditions: [] };
      const why = { reason: reportedReason(worst.reason), message: formatFindings(findings) };
      return { conditions: [makeCondition(reportedType(type), true, why)], notices: listNotices(type, findings) };
    }),
  );
}

/** Converts a condition's findings to notices, from which Warning events are recorded. Findings of severity `info` are skipped. */
function listNotices(condition: string, findings: Health): Notice[] {
  return findings
    .filter(({ severity }) => severity !== "info")
    .map((finding) => ({
      condition,
      reason: reportedReason(finding.reason),
      subjects: subjectsOf(finding),
      isOneEvent: OF_DISK_SPACE.includes(finding.reason),
      message: formatFinding(finding),
    }));
}

function subjectsOf({ reason, nodes, tables, slots }: ShownFinding): string[] {
  // A Warning event is recorded whenever this list gains a new entry.
  // Include the number of lost slots, so that each further loss gets an event, even in the same table.
  if (reason === "SlotsLost") return [`${slots} slots`, ...tables];
  return rowOf(reason)?.about === "table" || nodes.length === 0 ? tables : nodes;
}
