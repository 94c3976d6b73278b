/**
 * Which feature level the cluster may go up to (docs/formats/metadata.md, "Feature level"). Pure.
 * A form that older programs refuse is stored and sent only from the level that brought it on. There is no way back.
 */

import { type ClusterState, memberIds } from "./cluster-state.ts";

/**
 * The highest level that every process knows and that nobody holds back; the present one where there is none above it.
 * @param managers what each registered manager knows, the leader included. One that is away may be older: it cannot lead then.
 */
export function reachableLevel(state: ClusterState, managers: readonly number[]): number {
  // Without nodes nobody has shown yet what the cluster runs.
  return memberIds(state).length === 0 ? state.settings.featureLevel : commonLevel(state, managers);
}

/** The same among the processes that have registered so far, even if no node is among them. */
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
