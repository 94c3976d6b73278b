/**
 * Tables whose id names another one in a new topology. A table is its id and hashSeed; managers of 0.1.0 whose metadata
 * were put back from a copy gave ids twice. What a node knows under such an id is displaced: it keeps its data, nobody
 * leads it, and the other table has no replica here, so that neither shows what is the other's. Pure.
 */

import type { NodeId, TableId } from "../ids.ts";
import type { SlotAssignment, Topology, TopologyTable } from "./topology.ts";

/** Names of tables are at most 63 characters long. */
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

/** Ids under which a node has what is of displaced tables: no peer may take it for the other ones'. */
export function displacedIds({ tables }: Topology): ReadonlySet<TableId> {
  return new Set([...tables.values()].filter(isDisplaced).map(({ id }) => id));
}

/** Tables of a node's topology that are displaced, by the names that they had. */
export function listDisplaced({ tables, assignments }: Topology): string[] {
  const held = [...tables.values()].filter((table) => isDisplaced(table) && assignments.has(table.id));
  return held.map(formerNameOf);
}

function formerNameOf({ id, name }: TopologyTable): string {
  return name.slice(0, -suffixOf(id).length);
}

/** What a node sends to managers whose metadata have no other table of those ids: its tables, the displaced ones last. */
export function listFormerTables({ tables }: Topology): TopologyTable[] {
  const all = [...tables.values()];
  const displaced = all.filter(isDisplaced).map((table) => ({ ...table, name: formerNameOf(table) }));
  return [...all.filter((table) => !isDisplaced(table)), ...displaced];
}

/** `next` as a node may follow it that knows `known`; the same one where no id changed its meaning. */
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

/** Where the replicas are, without leaders; undefined where the node holds none of them. */
function heldSlots(
  slots: readonly SlotAssignment[] | undefined,
  { self, nodes }: { readonly self: NodeId; readonly nodes: Topology["nodes"] },
): readonly SlotAssignment[] | undefined {
  if (!slots?.some(({ replicas }) => replicas.some(({ node }) => node === self))) return undefined;
  return slots.map(({ term, replicas }) => {
    return { term, leader: -1, replicas: replicas.filter(({ node }) => nodes.has(node)) };
  });
}

/** What a node knows at its start: clients of displaced tables are gone, so those that it holds nothing of are, too. */
export function forgetUnheld(topology: Topology): Topology {
  const gone = [...topology.tables.values()].filter(
    (table) => isDisplaced(table) && !topology.assignments.has(table.id),
  );
  if (gone.length === 0) return topology;
  const tables = new Map(topology.tables);
  for (const { id } of gone) tables.delete(id);
  return { ...topology, tables };
}
