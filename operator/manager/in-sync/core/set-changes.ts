/**
 * Applies a leader's request to drop followers from its in-sync sets, and to make awaited followers members. Pure.
 * A change that breaks a rule is ignored. The leader repeats it for as long as it is due.
 *
 * Invariants
 * 1. Only the process that leads the slot in its current term changes the set, and only while its lease is not revoked.
 * 2. A follower joins only with the epoch of its current mark. The leader may not have waited for it between two marks.
 * 3. The leader is never dropped, so a set never loses its last member.
 */

import type { DropReason, SetChangesRequest } from "../../../../node/meta/api/leadership-api.ts";
import type { NodeId, ReplicaId, TableId } from "../../../../node/meta/ids.ts";
import { isBarred } from "../../../../node/meta/lease-rules.ts";
import { hasSetMembers, isMarked, type SetMark } from "../../../../node/meta/topology/in-sync-set.ts";
import { leavingOf } from "../../../../node/meta/topology/slot-moves.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, isRetired, type Observations } from "../../core/cluster-state.ts";
import { changeSlots, leaderNodeOf, type PlacedSlot } from "../../core/slot-changes.ts";
import { markReplicas } from "./set-marks.ts";
import { startSet } from "./set-starts.ts";

export interface Drop {
  readonly table: TableId;
  readonly replica: Replica;
  readonly reason: DropReason;
}

export interface SetChangeContext {
  readonly observed: Observations;
  /** Whether a member on this node may be dropped now (drop-witnesses.ts). */
  readonly mayDrop: (follower: NodeId, reason: DropReason) => boolean;
}

export function applySetChanges(
  state: ClusterState,
  request: SetChangesRequest,
  { observed, mayDrop }: SetChangeContext,
): { readonly state: ClusterState; readonly drops: readonly Drop[] } {
  const { nodeId, startId } = request;
  const isCurrent = state.nodes.get(nodeId)?.startId === startId && !isRetired(state, nodeId);
  if (!isCurrent || isBarred(state.settings.leases, nodeId)) return { state, drops: [] };
  const slots = new Map<string, PlacedSlot>();
  const marks = new Map<ReplicaId, SetMark>();
  const mark = (placed: PlacedSlot, { id }: Replica, next: SetMark): void => {
    slots.set(`${placed.table}/${placed.index}`, placed);
    marks.set(id, next);
  };
  for (const [table, index, term, id, epoch] of request.joins) {
    const found = findFollower(state, nodeId, { table, index, term, id });
    if (found?.replica.awaitedEpoch === epoch && mayJoin(found.slot)) mark(found, found.replica, "member");
  }
  const drops: Drop[] = [];
  for (const [table, index, term, id, reason] of request.drops) {
    const found = findFollower(state, nodeId, { table, index, term, id });
    if (found === undefined || !isMarked(found.replica)) continue;
    // The follower's replacement may have left the set since the leader asked.
    if (reason === "moved" && leavingOf(found.slot) !== id) continue;
    // An awaited follower cannot take over, so the slot loses no successor with it.
    if (found.replica.isSetMember && !mayDrop(found.replica.node, reason)) continue;
    mark(found, found.replica, "out");
    drops.push({ table, replica: found.replica, reason });
  }
  const next = changeSlots(state, [...slots.values()], ({ slot }) => {
    const marked = markReplicas(slot, ({ id }) => marks.get(id));
    return hasSetMembers(marked) && !hasSetMembers(slot) ? startSet(marked, observed) : marked;
  });
  return { state: next, drops };
}

/** Finds the follower that a change names, if `leader` leads its slot in that term. */
function findFollower(
  state: ClusterState,
  leader: NodeId,
  { table, index, term, id }: Pick<PlacedSlot, "table" | "index"> & { readonly term: number; readonly id: ReplicaId },
): (PlacedSlot & { readonly replica: Replica }) | undefined {
  const slot = state.assignments.get(table)?.[index];
  if (slot?.term !== term || slot.consensus !== undefined || leaderNodeOf(slot) !== leader) return undefined;
  const replica = slot.replicas.find((one) => one.id === id && one.node !== leader);
  return replica && { table, index, slot, replica };
}

/** The first members begin a new term, which would cancel a hand-over. */
function mayJoin(slot: SlotAssignment): boolean {
  return hasSetMembers(slot) || slot.successor === undefined;
}
