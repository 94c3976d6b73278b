/** Computes the disk space that each node will have left once the copies in flight have finished. Pure. */

import type { NodeId, ReplicaId, TableId } from "../../../../node/meta/ids.ts";
import type { ClusterState } from "../../core/cluster-state.ts";
import { findSlots, type PlacedSlot } from "../../core/slot-changes.ts";
import type { MoveView, Overflow } from "./move-layout.ts";

interface DiskReports {
  /** How many bytes may be copied to the node now. Infinity if unknown. */
  freeBytesOf(node: NodeId): number;
  missingBytesOf(placed: PlacedSlot, replica: ReplicaId): number;
}

/**
 * Reserves disk space for the data that each learner has yet to copy.
 * Learners that a move added come first, and get a reservation even if the disk is too small.
 * The other learners follow, smallest remaining copy first. `overflowsOf` lists those of them that do not fit.
 */
export function bookRooms(state: ClusterState, reports: DiskReports): Pick<MoveView, "roomOf" | "overflowsOf"> {
  const copies = findSlots(state, ({ replicas }) => replicas.some(({ isLearner }) => isLearner)).flatMap((placed) =>
    placed.slot.replicas
      .filter(({ id, isLearner }) => isLearner && id !== placed.slot.move?.from)
      .map(({ id, node }) => {
        return { placed, node, isTarget: id === placed.slot.move?.to, bytes: reports.missingBytesOf(placed, id) };
      }),
  );
  copies.sort((a, b) => Number(b.isTarget) - Number(a.isTarget) || a.bytes - b.bytes);
  const rooms = new Map<NodeId, number>();
  const roomOf = (node: NodeId) => rooms.get(node) ?? reports.freeBytesOf(node);
  const overflows = new Map<TableId, Overflow[]>();
  for (const { placed, node, isTarget, bytes } of copies) {
    if (isTarget || bytes === 0 || bytes < roomOf(node)) rooms.set(node, roomOf(node) - bytes);
    else if (overflows.has(placed.table)) overflows.get(placed.table)?.push({ slot: placed.index, node });
    else overflows.set(placed.table, [{ slot: placed.index, node }]);
  }
  return { roomOf, overflowsOf: (table) => overflows.get(table) ?? [] };
}
