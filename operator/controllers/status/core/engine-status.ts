/**
 * Builds the parts of a PikaCluster's status that concern storage engines. Pure.
 * They show the node count per engine, the progress or blocker of a conversion, and whether another engine is recommended.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import { engineOf } from "../../../../node/meta/reports/engine-report.ts";
import { membersOf } from "../../../api/v1alpha1/cluster/storage-engines.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import type { ClusterObservation, ClusterStatus, LeadingManager, LiveCluster } from "../../core/cluster-observation.ts";
import { makeCondition } from "../../core/conditions.ts";
import { findingsOfCondition, formatFindings, type Health } from "../../core/health/health.ts";
import { joinReports, keepConditions, type Report } from "../../core/health/notices.ts";
import { listNotices } from "../../core/health/warnings.ts";
import { type AnyReason, reportedReason } from "../../core/reasons/reported-reason.ts";
import { CONVERTING_ENGINE } from "../../core/task.ts";
import { describeConverting, ENGINE_APPLIED, findConverting } from "../../pods/core/plan-engine.ts";

const ENGINE_RECOMMENDED = "EngineRecommended";

type EngineCounts = Pick<NonNullable<ClusterStatus["nodes"]>, "engines">;

/** Counts the nodes per storage engine. The previous counts are kept while any node's engine is unknown. */
export function countEngines({ live, manager }: ClusterObservation): EngineCounts {
  const previous = live.status?.nodes?.engines;
  const members = manager.kind === "Leads" ? membersOf(manager.nodes) : [];
  const heard = members.filter(({ load }) => load);
  if (heard.length === 0 || (previous && heard.length < members.length)) return previous ? { engines: previous } : {};
  // Nodes of the first releases report no storage, and have only LevelDB.
  const engines = heard.map(({ load }) => (load?.storage ? engineOf(load) : "LevelDB"));
  const count = (engine: string): number => engines.filter((one) => one === engine).length;
  return { engines: { rocksDB: count("RocksDB"), levelDB: count("LevelDB") } };
}

/**
 * Returns when the last storage engine conversion of a node ended, in ms since 1970: `nowMs` during one, and 0 if there was none.
 * A converting node's replicas are down, which can keep tables unready. So their progress deadline counts only from this time.
 * The time is the `lastTransitionTime` of the cluster's `Reconciling` condition, which is reset when a conversion ends.
 */
export function lastConvertedMs(cluster: LiveCluster | undefined, nowMs: number): number {
  const conditions = cluster?.status?.conditions ?? [];
  const reconciling = conditions.find(({ type }) => type === "Reconciling");
  if (!reconciling?.lastTransitionTime || !conditions.some(({ type }) => type === ENGINE_APPLIED)) return 0;
  return reconciling.reason === CONVERTING_ENGINE ? nowMs : Date.parse(reconciling.lastTransitionTime);
}

/** Builds `EngineApplied` and `EngineRecommended`. They keep their previous values while no manager answers. */
export function reportEngines(observation: ClusterObservation, health: Health): Report {
  const { live, spec, manager } = observation;
  const keep = (wanted: string): Report => keepConditions(live.status, (type) => type === wanted);
  const applied = manager.kind === "Unavailable" ? keep(ENGINE_APPLIED) : reportApplied(observation, manager, health);
  if (spec.nodes.storage.engine !== undefined) return applied;
  const previous = keep(ENGINE_RECOMMENDED);
  const isUnknown =
    manager.kind === "Unavailable" ||
    (previous.conditions.length > 0 && membersOf(manager.nodes).some(({ load }) => !load));
  return joinReports([applied, isUnknown ? previous : { conditions: judgeAdvice(health) }]);
}

function judgeAdvice(health: Health): Condition[] {
  const findings = findingsOfCondition(health, ENGINE_RECOMMENDED);
  return findings
    .slice(0, 1)
    .map(({ reason }) =>
      makeCondition(ENGINE_RECOMMENDED, true, { reason: reportedReason(reason), message: formatFindings(findings) }),
    );
}

/**
 * Builds the `EngineApplied` condition. The first line of its message has the conversion's progress, and each further line has
 * the blocker of one node.
 */
function reportApplied(observation: ClusterObservation, manager: LeadingManager, health: Health): Report {
  const converting = findConverting(observation);
  const wanted = observation.spec.nodes.storage.engine ?? (converting.length > 0 ? "RocksDB" : undefined);
  const members = membersOf(manager.nodes);
  const blockers = findingsOfCondition(health, ENGINE_APPLIED)
    .filter(({ nodes }) => !nodes.some((name) => converting.includes(name)))
    .map((finding) =>
      finding.reason === "EngineBlocked"
        ? { ...finding, remedy: `${finding.remedy}: kubectl delete pod ${finding.nodes.join(" ")}` }
        : finding,
    );
  const report = (status: Condition["status"], reason: AnyReason, progress: string): Report => {
    const message = blockers.length === 0 ? progress : `${progress}\n${formatFindings(blockers)}`;
    return {
      conditions: [makeCondition("EngineApplied", status, { reason, message })],
      notices: listNotices(ENGINE_APPLIED, blockers),
    };
  };
  const blockedBy = blockers[0] && reportedReason(blockers[0].reason);
  if (wanted === undefined)
    return blockedBy ? report("False", blockedBy, "not all nodes could use RocksDB") : { conditions: [] };
  // A node with an empty database counts as done, because it adopts the engine at its first write.
  const done = members.filter(({ load }) => load && (engineOf(load) ?? wanted) === wanted);
  const count = `${done.length} of ${countOf(members.length, "node uses", "nodes use")} ${wanted}`;
  const isPending = members.some((node) => node.load && !done.includes(node) && !node.load.storage?.blocker);
  if (isPending || converting.length > 0)
    return report("False", CONVERTING_ENGINE, [count, ...converting.map(describeConverting)].join("; "));
  if (blockedBy) return report("False", blockedBy, count);
  const isDone = done.length > 0 && done.length === members.length;
  return isDone ? report("True", "Applied", `all nodes use ${wanted}`) : report("Unknown", "WaitingForNodes", count);
}
