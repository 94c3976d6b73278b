/**
 * Tracks the specs and drains that may be outdated after the metadata was restored from a backup. Pure.
 * Most settings are recovered from the nodes' topology, but it contains neither `placement` nor the owner of a drain.
 * Moves that depend on those two wait until they are declared again,
 * or until a user requests a rebalance. See docs/operations/metadata.md.
 */

import type { TableId } from "../../../../node/meta/ids.ts";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, type DeclarationId, isRetired, withMoves } from "../../core/cluster-state.ts";

/**
 * Marks the desired state that a metadata restore may have made stale:
 * - each spec that was not declared since this manager's election;
 * - the drain state of each node, if it differs in `found`, the topology that a node has sent.
 *
 * A stale spec is reset to generation 0, which makes the operator declare it again.
 */
export function markStale(
  state: ClusterState,
  found: Topology,
  wasDeclared: (table: string | undefined) => boolean,
): ClusterState {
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

/** Clears the stale mark of a setting that has been declared again. */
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

/**
 * Returns a function that lists the possibly outdated settings that block a table's moves after a metadata restore.
 * Each is the cluster's spec, the table's spec, or a node's drain.
 */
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
