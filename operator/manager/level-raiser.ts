/**
 * Raises the cluster's feature level once every process supports a higher level and the cluster has been healthy for a while.
 * Until then, a failed upgrade can be rolled back. The timer is in memory only, so a new leader restarts it.
 * A new cluster has nothing to roll back, and starts at the highest level.
 */

import type { PutClusterRequest, PutTableRequest } from "../../node/meta/api/manager-api.ts";
import { REPLACEMENT_LEVEL } from "../../node/meta/api/replacement-api.ts";
import { RESTORE_SOURCE_LEVEL } from "../../node/meta/tables/restore-source.ts";
import { isDesiredCurrent } from "./backup/core/marks.ts";
import type { ClusterState } from "./core/cluster-state.ts";
import { memberIds } from "./core/cluster-state.ts";
import { commonLevel, reachableLevel, withLevel } from "./core/feature-level.ts";
import { findLaterField, findUnstorableField } from "./core/field-levels.ts";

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
    if (level > state.settings.featureLevel && isNew(state)) return withLevel(state, level);
    if (level <= state.settings.featureLevel || !this.#deps.isHealthy(state)) {
      this.#healthySinceMs = undefined;
      return state;
    }
    this.#healthySinceMs ??= nowMs;
    return nowMs - this.#healthySinceMs < HEALTHY_BEFORE_RAISE_MS ? state : withLevel(state, level);
  }

  /**
   * Raises a new cluster's feature level at once if the table's spec needs a higher level.
   * Nodes that register later and do not support that level are refused.
   */
  raiseFor(state: ClusterState, { spec, restoreSource }: PutTableRequest): ClusterState {
    const isSourceLost = restoreSource !== undefined && state.settings.featureLevel < RESTORE_SOURCE_LEVEL;
    const needed = findUnstorableField(state, spec)?.level ?? (isSourceLost ? RESTORE_SOURCE_LEVEL : undefined);
    if (needed === undefined || state.assignments.size > 0 || !isDesiredCurrent(state)) return state;
    const level = commonLevel(state, this.#deps.managerLevels());
    return level < needed ? state : withLevel(state, level);
  }

  /** Raises a new cluster's feature level at once if the cluster's first spec needs a higher level. */
  raiseForCluster(state: ClusterState, { spec }: PutClusterRequest): ClusterState {
    const isFirst =
      state.settings.desired === undefined && state.assignments.size === 0 && !state.settings.isRebuilding;
    if (spec.failover?.replaceAfterSeconds === undefined || !isFirst) return state;
    const level = Math.min(
      commonLevel(state, this.#deps.managerLevels()),
      spec.featureLevel ?? Number.POSITIVE_INFINITY,
    );
    return level < REPLACEMENT_LEVEL ? state : withLevel(state, level);
  }
}

/**
 * Whether the cluster is new, so that its feature level may rise without the usual ten healthy minutes.
 * No table may be placed yet. Normally, all expected nodes must also have registered.
 *
 * If some table needs a higher level, late nodes are not waited for.
 * Another table could be placed during that wait, and the cluster would then no longer count as new.
 */
function isNew(state: ClusterState): boolean {
  const { desired } = state.settings;
  if (state.assignments.size > 0 || desired === undefined) return false;
  const isNeeded = state.tables.values().some(({ spec }) => findLaterField(state, spec) !== undefined);
  return isNeeded || memberIds(state).length >= desired.spec.nodes;
}
