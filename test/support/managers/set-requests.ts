/** The drops and joins that a fake node asks for, in place of a real leader's (node/replication/in-sync/set-changes.ts). */

import type { DropReason, SetChanges } from "../../../node/meta/api/leadership-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { isMarked } from "../../../node/meta/topology/in-sync-set.ts";
import { leavingOf } from "../../../node/meta/topology/slot-moves.ts";
import type { Replica } from "../../../node/meta/topology/topology.ts";
import type { PlacedSlot } from "../../../operator/manager/core/slot-changes.ts";

/**
 * Lists the changes for those of `slots` that `leader` leads. Returns undefined if there are none.
 * @param faultOf returns why a follower must be dropped, `late` if it acknowledges nothing yet, or undefined if it keeps up.
 */
export function listSetChanges(
  slots: readonly PlacedSlot[],
  leader: NodeId,
  faultOf: (follower: Replica) => DropReason | "late" | undefined = () => undefined,
): SetChanges | undefined {
  const changes: SetChanges = { drops: [], joins: [] };
  for (const { table, index, slot } of slots) {
    if (slot.consensus !== undefined || slot.replicas[slot.leader]?.node !== leader) continue;
    for (const replica of slot.replicas) {
      if (replica.node === leader || !isMarked(replica)) continue;
      const { id, awaitedEpoch } = replica;
      const fault = faultOf(replica) ?? (leavingOf(slot) === id ? "moved" : undefined);
      if (fault === "late") continue;
      if (fault !== undefined) changes.drops.push([table, index, slot.term, id, fault]);
      else if (awaitedEpoch !== undefined) changes.joins.push([table, index, slot.term, id, awaitedEpoch]);
    }
  }
  return changes.drops.length + changes.joins.length > 0 ? changes : undefined;
}
