/**
 * Raises the cluster's feature level once every process supports a higher level and the cluster has been healthy for a while.
 * Until then, a failed upgrade can be rolled back. The timer is in memory only, so a new leader restarts it.
 * A new cluster has nothing to roll back, so its first spec raises the level at once.
 */

import type { PutClusterRequest } from "../../node/meta/api/manager-api.ts";
import type { ClusterState } from "./core/cluster-state.ts";
import { commonLevel, reachableLevel, withLevel } from "./core/feature-level.ts";

/** How long the cluster must be continuously healthy before the level is raised, which cannot be undone. */
const HEALTHY_BEFORE_RAISE_MS = 10 * 60 * 1000;

export interface LevelRaiserDeps {
  /** The highest feature level that each registered manager supports. */
  readonly managerLevels: () => readonly number[];
  /**
   * Returns the highest feature level that the archivers support. The cluster's level must not rise above it.
   * Otherwise an old archiver would store data in the new format, but label it with the old level.
   * Old releases would then accept an archive that they cannot read.
   */
  readonly archiverLevel: () => number;
  /** Whether all nodes and replicas are healthy. Called only while the level could rise. */
  readonly isHealthy: (state: ClusterState) => boolean;
}

export class LevelRaiser {
  readonly #deps: LevelRaiserDeps;
  #healthySinceMs: number | undefined;

  constructor(deps: LevelRaiserDeps) {
    this.#deps = deps;
  }

  /** Returns the state with the feature level raised, if that is due. @param nowMs on the monotonic clock. */
  raise(state: ClusterState, nowMs: number): ClusterState {
    const level = Math.min(reachableLevel(state, this.#deps.managerLevels()), this.#deps.archiverLevel());
    if (level <= state.settings.featureLevel || !this.#deps.isHealthy(state)) {
      this.#healthySinceMs = undefined;
      return state;
    }
    this.#healthySinceMs ??= nowMs;
    return nowMs - this.#healthySinceMs < HEALTHY_BEFORE_RAISE_MS ? state : withLevel(state, level);
  }

  /**
   * Raises a new cluster's feature level as far as its first spec allows. Nodes that register later must support that level.
   * The level was the lowest until then, because the spec may hold it there and a level never goes down.
   * Metadata that is rebuilt from the nodes has no spec yet either, but belongs to an existing cluster.
   */
  raiseForCluster(state: ClusterState, { spec }: PutClusterRequest): ClusterState {
    const { desired, isRebuilding, featureLevel } = state.settings;
    if (desired !== undefined || isRebuilding || state.assignments.size > 0) return state;
    const supported = Math.min(commonLevel(state, this.#deps.managerLevels()), this.#deps.archiverLevel());
    const level = Math.min(supported, spec.featureLevel ?? supported);
    return level > featureLevel ? withLevel(state, level) : state;
  }
}
