/** Decides which nodes may hold a table's replicas. Pure. */

import type { NodeId } from "../../../node/meta/ids.ts";
import type { SlotAssignment, TopologyNode } from "../../../node/meta/topology/topology.ts";
import type { TableRecord } from "./cluster-state.ts";
import { interleave, type Location } from "./locations.ts";

export function isAllowed(record: TableRecord, node: TopologyNode | undefined): boolean {
  return node?.state === "active" && isInPlacement(record, node);
}

export function isInPlacement({ spec }: TableRecord, node: TopologyNode): boolean {
  if (spec.placement === undefined) return node?.state === "active";
  const allows = (list: readonly string[] | undefined, name: string) => !list?.length || list.includes(name);
  return allows(spec.placement?.zones, node.zone) && allows(spec.placement?.nodes, node.name);
}

/**
 * Chooses the `count` nodes that should hold all slots of a `Together` table.
 * It prefers nodes that already have most of the table's replicas, while spreading them over machines and zones.
 * The choice is stable across planning passes, because each move only adds replicas to the chosen nodes.
 */
export function chooseHome(
  slots: readonly SlotAssignment[],
  count: number,
  from: { readonly nodes: readonly Location[]; readonly loadOf: (node: NodeId) => number },
): Location[] {
  const held = new Map<NodeId, number>();
  for (const { replicas, move } of slots) {
    for (const { id, node } of replicas) if (id !== move?.from) held.set(node, (held.get(node) ?? 0) + 1);
  }
  const ranked = from.nodes.toSorted(
    (a, b) => (held.get(b.id) ?? 0) - (held.get(a.id) ?? 0) || from.loadOf(a.id) - from.loadOf(b.id),
  );
  return interleave(ranked).slice(0, count);
}
