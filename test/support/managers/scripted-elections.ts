/**
 * Models the leader elections of consistent tables for `ScriptedNodes`. An election is instant, and needs a majority of voters.
 */

import { REPLICA_ELECTED, REPLICA_SETTLED } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, ReplicaId } from "../../../node/meta/ids.ts";
import type { Replica, SlotAssignment } from "../../../node/meta/topology/topology.ts";
import { majorityOf, votersOf } from "../../../node/meta/topology/voters.ts";
import type { ClusterState } from "../../../operator/manager/core/cluster-state.ts";
import { findSlots, type PlacedSlot } from "../../../operator/manager/core/slot-changes.ts";

export interface Elector {
  readonly pulse: string;
  readonly stepsDown: boolean;
  readonly kept: ClusterState | undefined;
  /** The node's suspect replicas, which do not vote. */
  readonly restored: Set<ReplicaId>;
}

export interface Leadership {
  readonly term: number;
  readonly leader?: Replica | undefined;
  /** The status that the leader reports: REPLICA_ELECTED or REPLICA_SETTLED. */
  readonly elected?: number;
}

export function nameVoters(slot: SlotAssignment | undefined): string {
  return slot === undefined
    ? ""
    : votersOf(slot)
        .map(({ id }) => id)
        .sort()
        .join();
}

export class ScriptedElections {
  /** While false, no slot elects a new leader, except through `depose`. */
  isElecting = true;
  /** For each slot (`table/index`), the latest set of voters on which its leader and a majority have agreed. */
  readonly established = new Map<string, string>();
  readonly #groups = new Map<string, Leadership>();
  readonly #nodeOf: (node: NodeId) => Elector;
  #deposed: NodeId | undefined;

  constructor(nodeOf: (node: NodeId) => Elector) {
    this.#nodeOf = nodeOf;
  }

  of({ table, index, slot }: PlacedSlot): Leadership {
    const known = this.#groups.get(`${table}/${index}`);
    return known !== undefined && known.term >= slot.term ? known : { term: slot.term };
  }

  /** Makes another voter win each slot that `node` leads at the next `step`, although `node` is up. */
  depose(node: NodeId): void {
    this.#deposed = node;
  }

  step(state: ClusterState): void {
    for (const placed of findSlots(state, ({ consensus }) => consensus !== undefined)) {
      const { table, index, slot } = placed;
      const keptBy = ({ node }: Replica) => this.#nodeOf(node).kept?.assignments.get(table)?.[index];
      for (const replica of slot.replicas) {
        const kept = keptBy(replica);
        const isExcused =
          kept?.acceptsLoss || kept?.replicas.some(({ id, isLearner }) => isLearner && id === replica.id);
        if (isExcused) this.#nodeOf(replica.node).restored.delete(replica.id);
      }
      const { term, leader } = this.#elect(placed);
      const own = leader && keptBy(leader);
      const voters = own === undefined ? [] : votersOf(own);
      const agreeing = voters.filter((voter) => this.#isUp(voter) && nameVoters(keptBy(voter)) === nameVoters(own));
      const isSettled = agreeing.length >= majorityOf(voters.length);
      if (isSettled) this.established.set(`${table}/${index}`, nameVoters(own));
      this.#groups.set(`${table}/${index}`, { term, leader, elected: isSettled ? REPLICA_SETTLED : REPLICA_ELECTED });
    }
    this.#deposed = undefined;
  }

  #elect(placed: PlacedSlot): Leadership {
    const { slot } = placed;
    const { term, leader } = this.of(placed);
    const up = votersOf(slot).filter((voter) => this.#isUp(voter));
    const findUp = (wanted: ReplicaId | undefined) => up.find(({ id }) => id === wanted);
    if (up.length < majorityOf(votersOf(slot).length)) return { term };
    const mayElect = this.isElecting && slot.consensus !== "leaving";
    if (leader !== undefined && findUp(leader.id)) {
      if (leader.node === this.#deposed) return { term: term + 1, leader: up.find(({ id }) => id !== leader.id) };
      const successor = mayElect && this.#nodeOf(leader.node).stepsDown ? findUp(slot.successor) : undefined;
      return successor === undefined || successor.id === leader.id
        ? { term, leader }
        : { term: term + 1, leader: successor };
    }
    const recorded = findUp(slot.replicas[slot.leader]?.id);
    if (!mayElect || (slot.consensus === "joining" && recorded === undefined)) return { term };
    return { term: term + 1, leader: recorded ?? up[0] };
  }

  #isUp({ id, node }: Replica): boolean {
    const { pulse, restored } = this.#nodeOf(node);
    return pulse === "running" && !restored.has(id);
  }
}
