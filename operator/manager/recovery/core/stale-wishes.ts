/**
 * Wishes that may be out of date, because the metadata were put back from an older copy (docs/operations/metadata.md). Pure.
 * A topology has neither `placement` nor who asked for a drain, so nodes cannot report these. No move begins on such a setting until
 * it was declared again, or a person asks for a rebalance.
 */

import type { TableId } from "../../../../node/meta/ids.ts";
import { FAILOVER_LEVEL } from "../../../../node/meta/protocol-version.ts";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, isRetired, type WishId, withMoves } from "../../core/cluster-state.ts";

/**
 * Marks all that was not declared since the election, and the nodes whose drain the topology knows otherwise.
 * The cluster and these tables go back to generation 0, which makes the operator declare them again.
 */
export function markStale(
  state: ClusterState,
  found: Topology,
  wasWished: (table: string | undefined) => boolean,
): ClusterState {
  if (state.settings.featureLevel < FAILOVER_LEVEL) return state;
  const stale = new Set(state.settings.moves?.stale);
  let { desired } = state.settings;
  if (desired !== undefined && !wasWished(undefined)) {
    stale.add("cluster");
    desired = { ...desired, generation: 0 };
  }
  const tables = new Map(state.tables);
  for (const [id, record] of state.tables) {
    if (wasWished(record.table.name)) continue;
    stale.add(id);
    if (record.generation > 0) tables.set(id, { ...record, generation: 0 });
  }
  for (const [id, { node }] of state.nodes) {
    const told = found.nodes.get(id)?.state ?? node.state;
    if (told !== node.state && told !== "retired" && node.state !== "retired") stale.add(id);
  }
  return withStale({ ...state, tables, settings: { ...state.settings, desired } }, [...stale]);
}

/** Somebody has declared the wish again. */
export function confirmWish(state: ClusterState, wish: WishId): ClusterState {
  const { stale = [] } = state.settings.moves ?? {};
  if (!stale.includes(wish)) return state;
  return withStale(
    state,
    stale.filter((other) => other !== wish),
  );
}

function withStale(state: ClusterState, wishes: readonly WishId[]): ClusterState {
  const stale = wishes.filter((wish) => exists(state, wish));
  return withMoves(state, { stale: stale.length > 0 ? stale : undefined });
}

/** Gives the stale wishes on which the moves of a table depend: the cluster's, all drains, and its own. */
export function findStale(state: ClusterState): (table: TableId) => readonly WishId[] {
  const stale = new Set(state.settings.moves?.stale);
  const shared = [...stale].filter((wish) => typeof wish !== "number" && exists(state, wish));
  return (table) => (stale.has(table) ? [...shared, table] : shared);
}

export function nameWish(state: ClusterState, wish: WishId): string {
  if (wish === "cluster") return "the cluster";
  return typeof wish === "number"
    ? `table ${state.tables.get(wish)?.table.name}`
    : `whether ${state.nodes.get(wish)?.node.name} is drained`;
}

function exists(state: ClusterState, wish: WishId): boolean {
  if (wish === "cluster") return true;
  return typeof wish === "number" ? state.tables.has(wish) : !isRetired(state, wish);
}
