/**
 * Hands over the slots of leaders that run but have a fault. successor-rules.ts says who may take them. Pure.
 * Faults are not stored, so a node gets its share of leaders back once it has recovered.
 */

import type { ReplicaId } from "../../../../node/meta/ids.ts";
import { DISK_SLOW } from "../../../../node/meta/reports/fitness.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, memberIds, unfitnessOf } from "../../core/cluster-state.ts";
import { findSlots, leaderNodeOf, type PlacedSlot, slotsLedBy } from "../../core/slot-changes.ts";
import { groupSlots } from "../../core/together.ts";
import { hasLongBacklog } from "./backlogs.ts";
import type { FailoverView } from "./failover.ts";
import { canElect, nameSuccessors } from "./hand-overs.ts";
import { listSlotsOnSlowDisks, type Stalls } from "./slow-disks.ts";
import type { Rescue } from "./successor-rules.ts";

export interface FaultFacts extends Stalls {
  /** Whether a hand-over to the replica was recently cancelled. */
  readonly hasFailed: (replica: ReplicaId) => boolean;
}

interface Fault {
  readonly occasion: Rescue;
  readonly listSlots: (state: ClusterState, view: FailoverView, stalls: Stalls) => PlacedSlot[];
}

/** The faults, worst first. A slot is handed over for the first fault that finds it a successor. */
const FAULTS: readonly Fault[] = [
  // The leader has a full disk or a wrong clock.
  {
    occasion: "unfitLeader",
    listSlots: (state, view) =>
      memberIds(state)
        .filter((node) => unfitnessOf(node, view) > DISK_SLOW)
        .flatMap((node) => slotsLedBy(state, node))
        .filter(({ slot }) => canElect(slot, view)),
  },
  {
    occasion: "slowDisk",
    listSlots: (state, view, stalls) =>
      listSlotsOnSlowDisks(state, stalls, view).filter(({ slot }) => canElect(slot, view)),
  },
  // The only follower took over with a long replay ahead, and the former leader may have come back.
  { occasion: "replayingLeader", listSlots: listReplaying },
];

export function relieveFaulty(before: ClusterState, facts: FaultFacts, view: FailoverView): ClusterState {
  let state = before;
  for (const { occasion, listSlots } of FAULTS)
    state = nameSuccessors(state, { slots: listSlots(state, view, facts), occasion, hasFailed: facts.hasFailed }, view);
  return state;
}

function listReplaying(state: ClusterState, view: FailoverView): PlacedSlot[] {
  const isReplaying = (slot: SlotAssignment) => hasLongBacklog(slot.replicas[slot.leader], view);
  const leaders = new Set(findSlots(state, isReplaying).map(({ slot }) => leaderNodeOf(slot)));
  if (leaders.size === 0) return [];
  const groups = groupSlots(state, slotsLedBy(state, ...leaders));
  return groups.filter((group) => group.some(({ slot }) => isReplaying(slot))).flat();
}
