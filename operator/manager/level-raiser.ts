/**
 * Raises the cluster's feature level once every process knows a higher one and the cluster has been healthy for a while:
 * an upgrade that goes wrong can be rolled back until then. In memory only: a new leader restarts the wait.
 * A new cluster has nothing to take back, and begins at the highest level.
 */

import type { PutClusterRequest, PutTableRequest } from "../../node/meta/api/manager-api.ts";
import { REPLACEMENT_LEVEL } from "../../node/meta/api/replacement-api.ts";
import { RESTORE_SOURCE_LEVEL } from "../../node/meta/tables/restore-source.ts";
import { isDesiredCurrent } from "./backup/core/marks.ts";
import type { ClusterState } from "./core/cluster-state.ts";
import { memberIds } from "./core/cluster-state.ts";
import { commonLevel, reachableLevel, withLevel } from "./core/feature-level.ts";
import { findLaterField, findUnstorableField } from "./core/field-levels.ts";

/** How long the cluster must have been healthy, without a break, before there is no way back. */
const HEALTHY_BEFORE_RAISE_MS = 10 * 60 * 1000;

export interface LevelRaiserDeps {
  /** The highest level that each registered manager knows. */
  readonly managerLevels: () => readonly number[];
  /** The same for the archivers. An older one would label new data with its own level, and older releases would accept them. */
  readonly archiverLevel: () => number;
  /** Whether all that the cluster should have is there; asked only while the level could rise. */
  readonly isHealthy: (state: ClusterState) => boolean;
}

export class LevelRaiser {
  readonly #deps: LevelRaiserDeps;
  #healthySinceMs: number | undefined;

  constructor(deps: LevelRaiserDeps) {
    this.#deps = deps;
  }

  /** The state with the level that it has now. @param nowMs on the monotonic clock. */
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

  /** A new cluster rises at once for a request that it could not store otherwise. Older nodes that come later are refused. */
  raiseFor(state: ClusterState, { spec, restoreSource }: PutTableRequest): ClusterState {
    const isSourceLost = restoreSource !== undefined && state.settings.featureLevel < RESTORE_SOURCE_LEVEL;
    const needed = findUnstorableField(state, spec)?.level ?? (isSourceLost ? RESTORE_SOURCE_LEVEL : undefined);
    if (needed === undefined || state.assignments.size > 0 || !isDesiredCurrent(state)) return state;
    const level = commonLevel(state, this.#deps.managerLevels());
    return level < needed ? state : withLevel(state, level);
  }

  /** The same for the first spec of a cluster. */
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
 * Whether it holds no data yet, and all nodes that it is to have said what they know. A table that needs the level does not wait
 * for all: with one node late, another table would be placed first, and this one would wait for ten healthy minutes.
 */
function isNew(state: ClusterState): boolean {
  const { desired } = state.settings;
  if (state.assignments.size > 0 || desired === undefined) return false;
  const isNeeded = state.tables.values().some(({ spec }) => findLaterField(state, spec) !== undefined);
  return isNeeded || memberIds(state).length >= desired.spec.nodes;
}
