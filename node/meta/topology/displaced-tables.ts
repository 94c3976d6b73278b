/**
 * Protects a node's data when a new topology reuses a table id for a different table. Pure.
 * Managers of 0.1.0 could assign an id twice after their metadata were restored from a copy.
 * The `hashSeed` distinguishes such tables.
 * The node's old table is then *displaced*: it keeps its data, but has no leader. The new table gets no replica on this node.
 * So neither table exposes the other's data.
 */

import type { NodeId, TableId } from "../ids.ts";
import type { SlotAssignment, Topology, TopologyTable } from "./topology.ts";

/** The original name is truncated to this length, so that it fits a table name's 63 characters with the `.displaced-<id>` suffix. */
const MAX_KEPT_NAME = 40;

function displacedNameOf({ id, name }: TopologyTable): string {
  return isDisplaced({ id, name }) ? name : `${name.slice(0, MAX_KEPT_NAME)}${suffixOf(id)}`;
}

function isDisplaced({ id, name }: Pick<TopologyTable, "id" | "name">): boolean {
  return name.endsWith(suffixOf(id));
}

function suffixOf(id: TableId): string {
  return `.displaced-${id}`;
}

/** Returns the ids of the displaced tables. Peers must not mistake their data for those of the new tables with the same ids. */
export function displacedIds({ tables }: Topology): ReadonlySet<TableId> {
  return new Set([...tables.values()].filter(isDisplaced).map(({ id }) => id));
}

/**
 * Returns the original names of the displaced tables that have replicas on this node.
 * A table is displaced if another table has reused its id.
 */
export function listDisplaced({ tables, assignments }: Topology): string[] {
  const held = [...tables.values()].filter((table) => isDisplaced(table) && assignments.has(table.id));
  return held.map(formerNameOf);
}

function formerNameOf({ id, name }: TopologyTable): string {
  return name.slice(0, -suffixOf(id).length);
}

/** Returns all tables of a node's topology, for adoption by a manager. Displaced tables come last, under their original names. */
export function listFormerTables({ tables }: Topology): TopologyTable[] {
  const all = [...tables.values()];
  const displaced = all.filter(isDisplaced).map((table) => ({ ...table, name: formerNameOf(table) }));
  return [...all.filter((table) => !isDisplaced(table)), ...displaced];
}

/**
 * Protects the tables of the node's current topology (`known`) whose ids belong to different tables in `next`.
 * Returns a copy of `next` in which the old tables keep those ids, renamed and without leaders.
 * Returns `next` itself if no id was reused.
 */
export function keepDisplaced(known: Topology | undefined, next: Topology, self: NodeId): Topology {
  const displaced = [...next.tables.values()].flatMap(({ id, hashSeed }) => {
    const before = known?.tables.get(id);
    return before === undefined || before.hashSeed === hashSeed ? [] : [before];
  });
  if (displaced.length === 0) return next;
  const [tables, assignments] = [new Map(next.tables), new Map(next.assignments)];
  for (const table of displaced) {
    tables.set(table.id, { ...table, name: displacedNameOf(table) });
    const held = heldSlots(known?.assignments.get(table.id), { self, nodes: next.nodes });
    if (held === undefined) assignments.delete(table.id);
    else assignments.set(table.id, held);
  }
  return { ...next, tables, assignments };
}

/** Returns the assignments without leaders, or undefined if node `self` holds none of the replicas. */
function heldSlots(
  slots: readonly SlotAssignment[] | undefined,
  { self, nodes }: { readonly self: NodeId; readonly nodes: Topology["nodes"] },
): readonly SlotAssignment[] | undefined {
  if (!slots?.some(({ replicas }) => replicas.some(({ node }) => node === self))) return undefined;
  return slots.map(({ term, replicas }) => {
    return { term, leader: -1, replicas: replicas.filter(({ node }) => nodes.has(node)) };
  });
}

/**
 * Returns the topology without the displaced tables that have no replica on this node.
 * Call it only at startup, when no client of such a table can still be connected.
 */
export function forgetUnheld(topology: Topology): Topology {
  const gone = [...topology.tables.values()].filter(
    (table) => isDisplaced(table) && !topology.assignments.has(table.id),
  );
  if (gone.length === 0) return topology;
  const tables = new Map(topology.tables);
  for (const { id } of gone) tables.delete(id);
  return { ...topology, tables };
}
