/**
 * Declarations that may be out of date, because the metadata were put back from an older copy (docs/operations/metadata.md). Pure.
 * A topology has neither `placement` nor who asked for a drain, so nodes cannot report these. No move begins on such a setting until
 * it was declared again, or a person asks for a rebalance.
 */

import type { TableId } from "../../../../node/meta/ids.ts";
import { FAILOVER_LEVEL } from "../../../../node/meta/protocol-version.ts";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, type DeclarationId, isRetired, withMoves } from "../../core/cluster-state.ts";

/**
 * Marks all that was not declared since the election, and the nodes whose drain the topology knows otherwise.
 * The cluster and these tables go back to generation 0, which makes the operator declare them again.
 */
export function markStale(
  state: ClusterState,
  found: Topology,
  wasDeclared: (table: string | undefined) => boolean,
): ClusterState {
  if (state.settings.featureLevel < FAILOVER_LEVEL) return state;
  const stale = new Set(state.settings.moves?.stale);
  let { desired } = state.settings;
  if (desired !== undefined && !wasDeclared(undefined)) {
    stale.add("cluster");
    desired = { ...desired, generation: 0 };
  }
  const tables = new Map(state.tables);
  for (const [id, record] of state.tables) {
    if (wasDeclared(record.table.name)) continue;
    stale.add(id);
    if (record.generation > 0) tables.set(id, { ...record, generation: 0 });
  }
  for (const [id, { node }] of state.nodes) {
    const reported = found.nodes.get(id)?.state ?? node.state;
    if (reported !== node.state && reported !== "retired" && node.state !== "retired") stale.add(id);
  }
  return withStale({ ...state, tables, settings: { ...state.settings, desired } }, [...stale]);
}

/** Somebody has declared the setting again. */
export function confirmDeclaration(state: ClusterState, id: DeclarationId): ClusterState {
  const { stale = [] } = state.settings.moves ?? {};
  if (!stale.includes(id)) return state;
  return withStale(
    state,
    stale.filter((other) => other !== id),
  );
}

function withStale(state: ClusterState, ids: readonly DeclarationId[]): ClusterState {
  const stale = ids.filter((id) => exists(state, id));
  return withMoves(state, { stale: stale.length > 0 ? stale : undefined });
}

/** Gives the stale declarations on which the moves of a table depend: the cluster's, all drains, and its own. */
export function findStale(state: ClusterState): (table: TableId) => readonly DeclarationId[] {
  const stale = new Set(state.settings.moves?.stale);
  const shared = [...stale].filter((id) => typeof id !== "number" && exists(state, id));
  return (table) => (stale.has(table) ? [...shared, table] : shared);
}

export function nameDeclaration(state: ClusterState, id: DeclarationId): string {
  if (id === "cluster") return "the cluster";
  return typeof id === "number"
    ? `table ${state.tables.get(id)?.table.name}`
    : `whether ${state.nodes.get(id)?.node.name} is drained`;
}

function exists(state: ClusterState, id: DeclarationId): boolean {
  if (id === "cluster") return true;
  return typeof id === "number" ? state.tables.has(id) : !isRetired(state, id);
}
