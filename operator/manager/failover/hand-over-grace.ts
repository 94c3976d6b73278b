/**
 * Keeps hand-overs from appearing as faults in the status. A hand-over pauses a slot for milliseconds, but its replicas report
 * the new term and their new streams only with a later heartbeat.
 * So a replica that was in sync when a hand-over began or ended counts as in sync for a few more seconds.
 * This view is in memory only, and is never used to choose a leader.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { REPLICA_COPYING, REPLICA_ELECTED, REPLICA_IN_SYNC } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, ReplicaId } from "../../../node/meta/ids.ts";
import type { Replica, SlotAssignment } from "../../../node/meta/topology/topology.ts";
import type { ClusterState, Observations, ObservedBacklog, ObservedPosition } from "../core/cluster-state.ts";
import { isReplicaInSync } from "../core/plan.ts";

const GRACE_MS = 5000;

interface Grace {
  readonly node: NodeId;
  readonly term: number;
  /** Whether the replica is the recorded leader of a consistent table's slot. */
  readonly isElected: boolean;
  readonly untilMs: number;
}

export class HandOverGrace implements Observations {
  /** The number of slots that have been handed over. */
  handedCount = 0;
  readonly #observed: Observations;
  readonly #clock: Clock;
  readonly #graces = new Map<ReplicaId, Grace>();
  #assignments: ClusterState["assignments"] = new Map();

  constructor(observed: Observations, clock: Clock) {
    this.#observed = observed;
    this.#clock = clock;
  }

  isAlive(node: NodeId): boolean {
    return this.#observed.isAlive(node);
  }

  isSuspect(replica: Replica): boolean {
    return this.#observed.isSuspect?.(replica) === true;
  }

  backlogOf(replica: Replica): ObservedBacklog | undefined {
    return this.#observed.backlogOf?.(replica);
  }

  positionOf(replica: ReplicaId): ObservedPosition | undefined {
    const position = this.#observed.positionOf(replica);
    const grace = this.#graces.get(replica);
    if (position === undefined || grace === undefined) return position;
    if (position.state !== REPLICA_COPYING && this.#clock.monotonicMs() < grace.untilMs) {
      return {
        ...position,
        term: grace.term,
        state: REPLICA_IN_SYNC,
        ...(grace.isElected && { elected: REPLICA_ELECTED }),
      };
    }
    this.#graces.delete(replica);
    return position;
  }

  /** Starts the grace period for the replicas of each slot whose hand-over has begun or ended. Called with each committed state. */
  follow({ assignments }: ClusterState): void {
    for (const [table, slots] of assignments) {
      const before = this.#assignments.get(table);
      if (before === undefined || before === slots) continue;
      for (const [index, slot] of slots.entries()) if (slot !== before[index]) this.#compare(before[index], slot);
    }
    this.#assignments = assignments;
  }

  /** Ends the grace period of a restarted node's replicas, which must report again that they are in sync. */
  forget(node: NodeId): void {
    for (const [replica, grace] of this.#graces) if (grace.node === node) this.#graces.delete(replica);
  }

  #compare(before: SlotAssignment | undefined, slot: SlotAssignment): void {
    const successor = before?.successor;
    const isBegun = successor === undefined && slot.successor !== undefined;
    const isHanded = successor !== undefined && slot.replicas[slot.leader]?.id === successor;
    const isGivenUp = successor !== undefined && slot.successor === undefined && slot.leader === before?.leader;
    if (isHanded) this.handedCount++;
    if (before?.move !== undefined && slot.move === undefined) this.#graces.delete(before.move.from);
    const untilMs = this.#clock.monotonicMs() + GRACE_MS;
    for (const replica of slot.replicas) {
      if ((isBegun || isHanded || isGivenUp) && isReplicaInSync(replica, this)) {
        const isElected = slot.consensus !== undefined && replica === slot.replicas[slot.leader];
        this.#graces.set(replica.id, { node: replica.node, term: slot.term, isElected, untilMs });
      } else if (slot.term !== before?.term) {
        this.#graces.delete(replica.id);
      }
    }
  }
}
