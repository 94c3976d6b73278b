/**
 * Computes how far the cluster's feature level may rise (docs/formats/metadata.md, "Feature level"). Pure.
 * A data format that older versions refuse is stored and sent only once the cluster has reached the level that introduced it.
 * The level can never be lowered.
 */

import { type ClusterState, memberIds } from "./cluster-state.ts";

/**
 * Returns the level to which the cluster could be raised now. That is the highest feature level that all nodes and managers
 * support and that `spec.featureLevel` allows. It is never below the current level.
 * @param managers the highest level that each running manager supports, including the leader.
 * A manager that is down does not hold the level back. If it returns too old for the new level, it cannot lead.
 */
export function reachableLevel(state: ClusterState, managers: readonly number[]): number {
  // Keep the current level until a node has registered, because the level that the nodes support is unknown before that.
  return memberIds(state).length === 0 ? state.settings.featureLevel : commonLevel(state, managers);
}

/**
 * Returns the highest feature level that all processes support and the spec allows.
 * Unlike `reachableLevel`, it does not wait for a node to register: without nodes, only the managers count.
 */
export function commonLevel(state: ClusterState, managers: readonly number[]): number {
  const { featureLevel, desired } = state.settings;
  const members = [...state.nodes.values()].filter(({ node }) => node.state !== "retired");
  if (managers.length === 0) return featureLevel;
  const known = Math.min(...managers, ...members.map(({ maxFeatureLevel }) => maxFeatureLevel));
  return Math.max(featureLevel, Math.min(known, desired?.spec.featureLevel ?? known));
}

export function withLevel(state: ClusterState, featureLevel: number): ClusterState {
  return { ...state, settings: { ...state.settings, featureLevel } };
}
