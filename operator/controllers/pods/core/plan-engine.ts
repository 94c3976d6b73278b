/**
 * Chooses the storage engine for the node pods,
 * and finds the pods that are converting their data (docs/operator.md, "Storage engines"). Pure.
 * Nodes of this release convert LevelDB by themselves, at their first start after a stopped upgrade.
 * Nodes of the previous release convert in an ordinary rolling update, because a change of the engine flag makes their pods outdated.
 */

import { hasTransition } from "../../../../node/base/transitions.ts";
import { engineOf } from "../../../../node/meta/reports/engine-report.ts";
import { STORAGE_ENGINES, type StorageEngine } from "../../../../node/meta/storage-engine.ts";
import { membersOf } from "../../../api/v1alpha1/cluster/storage-engines.ts";
import { ENGINE } from "../../../resources/child-names.ts";
import type { ClusterObservation, Pod } from "../../core/cluster-observation.ts";
import { diagnosePod } from "./diagnose-pods.ts";
import { memberNamed } from "./node-places.ts";
import { isReady, podsOf, setsOf } from "./node-sets.ts";

export const ENGINE_APPLIED = "EngineApplied";

/** A container that has restarted this many times counts as failing, even while it is running. */
const FAILING_RESTART_COUNT = 3;

/**
 * Returns the value of the `--engine` flag for nodes of `version`, or undefined to omit the flag.
 * For RocksDB, the flag is added only if some node still uses LevelDB.
 * A new cluster uses RocksDB by default, so adding the flag would restart it needlessly.
 * Once the flag is in the pod template, it stays there, even after the conversion and while no manager answers.
 */
export function chooseEngine(observation: ClusterObservation, version: string): StorageEngine | undefined {
  if (hasTransition({ version }, "onlyRocksDb")) return undefined;
  const { spec, manager } = observation;
  const wanted = spec.nodes.storage.engine;
  if (wanted !== "RocksDB") return wanted;
  const current = renderedEngineOf(observation);
  if (manager.kind === "Unavailable") return current;
  const isNeeded = current !== undefined || membersOf(manager.nodes).some(({ load }) => engineOf(load) === "LevelDB");
  return isNeeded ? wanted : undefined;
}

/**
 * The engine that the pod templates currently name.
 * If the StatefulSets were deleted without their pods, it is read from the pods.
 */
function renderedEngineOf(observation: ClusterObservation): StorageEngine | undefined {
  const templates = setsOf(observation, "node").flatMap(({ spec }) => spec?.template ?? []);
  const sources = templates.length > 0 ? templates : podsOf(observation, "node");
  return STORAGE_ENGINES.find((engine) => sources.some(({ metadata }) => metadata?.annotations?.[ENGINE] === engine));
}

/**
 * Returns the names of the pods that are converting their data to another storage engine.
 * A node cannot report its conversion, because it registers only afterwards. So a pod counts as converting if it is running but
 * unready, and the engine that it must use differs from the one that its node last reported.
 */
export function findConverting(observation: ClusterObservation): string[] {
  return podsOf(observation, "node")
    .filter((pod) => isStartingUp(pod) && hasOtherEngine(observation, pod))
    .map(({ metadata }) => metadata.name ?? "")
    .toSorted();
}

function isStartingUp(pod: Pod): boolean {
  const { metadata, status } = pod;
  if (status?.phase !== "Running" || metadata.deletionTimestamp !== undefined) return false;
  const isFailing = status.containerStatuses?.some(({ restartCount }) => restartCount >= FAILING_RESTART_COUNT);
  return !isReady(pod) && !isFailing && diagnosePod(pod) === undefined;
}

function hasOtherEngine(observation: ClusterObservation, { metadata: { name = "", annotations } }: Pod): boolean {
  const { version, nodes } = observation.live.status ?? {};
  const member = memberNamed(observation, name);
  const requested = annotations?.[ENGINE];
  if (requested === undefined) {
    // After a stopped upgrade the managers have no report from the node, but the status still has the last counts.
    const convertsByItself = version !== undefined && hasTransition({ version }, "onlyRocksDb");
    return convertsByItself && (nodes?.engines?.levelDB ?? 0) > 0 && member?.isAlive !== true;
  }
  if (member?.load) return (engineOf(member.load) ?? requested) !== requested;
  // A manager that was elected during the conversion has no report from the node.
  // Fall back to the list of converting nodes in the PikaCluster's status.
  return member?.isAlive !== true && (nodes?.converting?.includes(name) ?? false);
}

export function describeConverting(pod: string): string {
  return `${pod} is converting its data`;
}
