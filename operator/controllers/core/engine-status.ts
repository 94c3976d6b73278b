/** What the status says about storage engines: the counts, the progress and blockers of a conversion, and the recommendation. Pure. */

import { engineOf } from "../../../node/meta/engine-report.ts";
import type { NodeReply } from "../../../node/meta/manager-api.ts";
import {
  describeBlockers,
  ENGINE_FIELD,
  LEVEL_OF_ENGINE,
  membersOf,
  recommendEngine,
} from "../../api/v1alpha1/storage-engines.ts";
import type { Condition } from "../../kube/core/status-change.ts";
import type { ClusterObservation, ClusterStatus, LeadingManager, LiveCluster } from "./cluster-observation.ts";
import { makeCondition } from "./conditions.ts";
import { describeConverting, ENGINE_APPLIED, findConverting } from "./plan-engine.ts";
import { CONVERTING_ENGINE, type Unfinished, waitForLevel } from "./task.ts";

export const ENGINE_BLOCKED = "EngineBlocked";
const ENGINE_RECOMMENDED = "EngineRecommended";

/** Of all blockers in one message, which may have 4,000 characters. */
const MAX_BLOCKERS_LENGTH = 3400;

type EngineCounts = Pick<NonNullable<ClusterStatus["nodes"]>, "engines">;

/** The last counts stay while the engine of a member is not known. */
export function countEngines({ live, manager }: ClusterObservation): EngineCounts {
  const previous = live.status?.nodes?.engines;
  const members = manager.kind === "Leads" ? membersOf(manager.nodes) : [];
  const heard = members.filter(({ load }) => load);
  if (heard.length === 0 || (previous && heard.length < members.length)) return previous ? { engines: previous } : {};
  const count = (engine: string): number => heard.filter(({ load }) => engineOf(load) === engine).length;
  return { engines: { rocksDB: count("RocksDB"), levelDB: count("LevelDB") } };
}

/** The wait of a spec whose engine needs a higher feature level than the cluster has. */
export function findEngineWait({ spec, manager }: ClusterObservation): Unfinished | undefined {
  const { engine } = spec.nodes.storage;
  if (engine === undefined || manager.kind === "Away") return undefined;
  const level = LEVEL_OF_ENGINE[engine];
  return manager.status.featureLevel < level ? waitForLevel(`spec.${ENGINE_FIELD}: ${engine}`, level) : undefined;
}

/**
 * When a node was last converting, in ms since 1970, or 0. Tables lack that node's replicas meanwhile, so their deadline
 * runs from here. The cluster's `Reconciling` gets a new time when a conversion ends.
 */
export function lastConvertedMs(cluster: LiveCluster | undefined, nowMs: number): number {
  const conditions = cluster?.status?.conditions ?? [];
  const reconciling = conditions.find(({ type }) => type === "Reconciling");
  if (!reconciling?.lastTransitionTime || !conditions.some(({ type }) => type === ENGINE_APPLIED)) return 0;
  return reconciling.reason === CONVERTING_ENGINE ? nowMs : Date.parse(reconciling.lastTransitionTime);
}

/** They stay as they were while no manager answers. */
export function engineConditions(observation: ClusterObservation): Condition[] {
  const { live, spec, manager } = observation;
  const previousOf = (wanted: string): Condition | undefined =>
    live.status?.conditions?.find(({ type }) => type === wanted);
  const applied = manager.kind === "Away" ? previousOf(ENGINE_APPLIED) : judgeApplied(observation, manager);
  const isChosen = spec.nodes.storage.engine !== undefined;
  const advice = isChosen ? undefined : judgeAdvice(manager, previousOf(ENGINE_RECOMMENDED));
  return [applied, advice].filter((condition) => condition !== undefined);
}

function judgeAdvice(manager: ClusterObservation["manager"], previous: Condition | undefined): Condition | undefined {
  if (manager.kind === "Away" || (previous && membersOf(manager.nodes).some(({ load }) => !load))) return previous;
  const message = recommendEngine(manager.nodes, manager.status.featureLevel);
  return message === undefined
    ? undefined
    : makeCondition("EngineRecommended", true, { reason: "OlderEngine", message });
}

/** The message's first line has the progress. Each further line is the blocker of one node. */
function judgeApplied(observation: ClusterObservation, manager: LeadingManager): Condition | undefined {
  const wait = findEngineWait(observation);
  if (wait) return makeCondition("EngineApplied", false, wait);
  const wanted = observation.spec.nodes.storage.engine;
  const converting = findConverting(observation);
  const members = membersOf(manager.nodes);
  const blocked = members.filter(({ name, load }) => load?.storage?.blocker && !converting.includes(name));
  const notApplied = (reason: string, progress: string): Condition =>
    makeCondition("EngineApplied", false, { reason, message: [progress, ...listBlockers(blocked)].join("\n") });
  if (wanted === undefined) {
    return blocked.length > 0 ? notApplied(ENGINE_BLOCKED, "not all nodes could use RocksDB") : undefined;
  }
  // An empty database gets the engine at its first write.
  const done = members.filter(({ load }) => load && (engineOf(load) ?? wanted) === wanted);
  const count = `${done.length} of ${members.length} nodes use ${wanted}`;
  const isPending = members.some((node) => node.load && !done.includes(node) && !blocked.includes(node));
  if (isPending || converting.length > 0) {
    return notApplied(CONVERTING_ENGINE, [count, ...converting.map(describeConverting)].join("; "));
  }
  if (blocked.length > 0) return notApplied(ENGINE_BLOCKED, count);
  if (done.length > 0 && done.length === members.length) {
    return makeCondition("EngineApplied", true, { reason: "Applied", message: `all nodes use ${wanted}` });
  }
  return makeCondition("EngineApplied", "Unknown", { reason: "WaitingForNodes", message: count });
}

function listBlockers(nodes: readonly NodeReply[]): string[] {
  const lines = describeBlockers(nodes, (pod) => `The node tries again when it restarts: kubectl delete pod ${pod}`);
  const shown = lines.filter((_, i) => lines.slice(0, i + 1).join("\n").length <= MAX_BLOCKERS_LENGTH);
  const rest = lines.length - shown.length;
  return rest === 0 ? shown : [...shown, `${rest} more nodes are blocked: pika status lists all`];
}
