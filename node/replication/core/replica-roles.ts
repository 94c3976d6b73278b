/**
 * Plans which replicas a node must create, drop, lead or follow to match a topology. Pure.
 * A topology is confirmed if a manager has provided it since the node started.
 *
 * Invariants
 * 1. A replica leads only in a term above every term that it has seen. The term comes from a confirmed topology,
 *    or the replica has chosen it and all other replicas have promised it.
 * 2. Only a confirmed topology drops a replica, because an old stored topology may predate the replica.
 * 3. A replica with another id than the topology's is dropped before the new one is created.
 */

import type { NodeId, ReplicaId, TableId } from "../../meta/ids.ts";
import { isInGap } from "../../meta/topology/gaps.ts";
import { hasSetMembers, isMarked } from "../../meta/topology/in-sync-set.ts";
import { joiningOf, leavingOf } from "../../meta/topology/slot-moves.ts";
import type { Replica, Synchrony, Topology } from "../../meta/topology/topology.ts";

/** A replica that the topology places on this node. */
export interface WantedReplica {
  readonly table: TableId;
  readonly slot: number;
  readonly replica: ReplicaId;
  readonly term: number;
  /** Who leads the slot: this replica, another, or none. */
  readonly leader: Replica | undefined;
  /** The other replicas of the slot. */
  readonly others: readonly Replica[];
  /** The other replica that the slot is to be handed over to. */
  readonly successor: Replica | undefined;
  /** The target replica of the slot's move, while it is still a learner (meta/topology/slot-moves.ts). */
  readonly joining?: ReplicaId | undefined;
  /** The replica that the slot's move removes, once its replacement is a member of the in-sync set. */
  readonly leaving?: ReplicaId | undefined;
  /** The table's `minInSyncReplicas`, or 0. */
  readonly minInSyncReplicas: number;
  /** Whether a user has accepted data loss in this slot. */
  readonly acceptsLoss: boolean;
  readonly synchrony: Synchrony | undefined;
  /** Whether the slot's in-sync set has members, and whether this replica is one. */
  readonly hasSetMembers: boolean;
  readonly isSetMember: boolean;
  /** Whether the leader's replies wait for its sync and its followers (in-sync/). */
  readonly isConfirming: boolean;
  /** Whether the table has `leaders: Together`. */
  readonly isTogether: boolean;
  /** Set if elections decide the replica's role (consensus/). A plan then only creates and drops the replica. */
  readonly isConsistent?: true;
}

/** A local replica's durable promise to accept only the replica `vote` as the leader in `term` (see `ReplicaLog.promised`). */
export interface MadePromise {
  readonly term: number;
  readonly vote: ReplicaId;
}

/** A replica that this node has. */
export interface PresentReplica {
  readonly table: TableId;
  readonly slot: number;
  readonly replica: ReplicaId;
  readonly role: "recovering" | "leader" | "follower";
  /** The highest term that the replica has seen. */
  readonly term: number;
}

export interface RolePlan {
  readonly drop: readonly PresentReplica[];
  readonly create: readonly WantedReplica[];
  /** Replicas that will lead in the topology's term, after asking the other replicas for their positions. */
  readonly lead: readonly WantedReplica[];
  /** Replicas that will lead in a term that they chose themselves, and that all other replicas have promised. */
  readonly leadRaised: readonly WantedReplica[];
  /**
   * Replicas that should lead, but have got no new term from a manager since the node started.
   * Each must choose a higher term itself, and get all other replicas of its slot to agree.
   */
  readonly raise: readonly WantedReplica[];
  /**
   * Replicas that become or stay followers, including those whose slot has no leader.
   * Each takes the topology's term, unless it has already seen a higher one.
   */
  readonly follow: readonly WantedReplica[];
}

/** The replicas that a topology places on a node. */
export function wantedReplicas(topology: Topology, self: NodeId): WantedReplica[] {
  const wanted: WantedReplica[] = [];
  for (const [table, slots] of topology.assignments) {
    const { minInSyncReplicas = 0, synchrony, standby, leaders } = topology.tables.get(table) ?? {};
    for (let slot = 0; slot < slots.length; slot++) {
      const assignment = slots[slot];
      const own = assignment?.replicas.find(({ node }) => node === self);
      if (assignment === undefined || own === undefined) continue;
      const hasMarks = assignment.replicas.some(isMarked);
      wanted.push({
        table,
        slot,
        replica: own.id,
        term: assignment.term,
        leader: assignment.replicas[assignment.leader],
        others: assignment.replicas.filter((other) => other !== own),
        successor: assignment.replicas.find((other) => other !== own && other.id === assignment.successor),
        joining: joiningOf(assignment),
        leaving: leavingOf(assignment),
        minInSyncReplicas,
        acceptsLoss: assignment.acceptsLoss === true,
        synchrony,
        hasSetMembers: hasSetMembers(assignment),
        isSetMember: own.isSetMember === true,
        // A standby's replicator waits for the followers by itself.
        isConfirming: standby === undefined && (synchrony !== undefined || hasMarks),
        isTogether: leaders === "Together",
        ...(assignment.consensus !== undefined && { isConsistent: true }),
      });
    }
  }
  return wanted;
}

/**
 * Returns a predicate for whether a table was deleted, given a topology that a manager has confirmed.
 * Being absent from the topology is not enough, because the managers' metadata may have been restored from a backup
 * that predates the table.
 * So the table's id must also be below the highest id in the topology, and must not be one that the managers have skipped.
 */
export function deletedTables({
  tables,
  history,
}: Pick<Topology, "history"> & { readonly tables: ReadonlyMap<TableId, unknown> }): (table: TableId) => boolean {
  const newest = Math.max(0, ...tables.keys());
  return (table) => table < newest && !tables.has(table) && !isInGap(history?.tables ?? [], table);
}

/**
 * Overrides the topology's term and leader if the local replica has promised a newer term to a candidate.
 * That happens when a leader restarts while no manager is reachable. Without such a promise, it returns `wanted` unchanged.
 */
export function heedPromise(wanted: WantedReplica, self: NodeId, promise: MadePromise | undefined): WantedReplica {
  if (promise === undefined || wanted.isConsistent || promise.term <= wanted.term) return wanted;
  const { vote, term } = promise;
  const leader = vote === wanted.replica ? { id: vote, node: self } : wanted.others.find(({ id }) => id === vote);
  return leader === undefined ? wanted : { ...wanted, term, leader };
}

/**
 * Returns the changes that the local replicas need. A new replica appears both in `create` and in the list for its role.
 * A leader that keeps its role appears in no list. A follower always appears in `follow`, because its leader may have changed.
 */
export function planRoles(
  wanted: readonly WantedReplica[],
  find: (table: TableId, slot: number) => PresentReplica | undefined,
  present: {
    readonly all: Iterable<PresentReplica>;
    readonly isConfirmed: boolean;
    /** Returns the new term in which the replica's candidacy has cleared it to lead, or undefined if there is none yet. */
    readonly raisedTerm: (replica: ReplicaId) => number | undefined;
  },
): RolePlan {
  const create: WantedReplica[] = [];
  const lead: WantedReplica[] = [];
  const leadRaised: WantedReplica[] = [];
  const raise: WantedReplica[] = [];
  const follow: WantedReplica[] = [];
  const kept = new Set<ReplicaId>();
  for (const replica of wanted) {
    kept.add(replica.replica);
    const here = find(replica.table, replica.slot);
    const own = here?.replica === replica.replica ? here : undefined;
    // A replica of this slot with another id is still here. It must be dropped first, which needs a confirmed topology.
    if (here !== undefined && own === undefined && !present.isConfirmed) continue;
    // Create a consistent table's replica only after a manager has confirmed the topology.
    // An outdated topology may list a voter that this node has since dropped.
    // If it were created again, it would vote with an empty log.
    if (own === undefined && (present.isConfirmed || !replica.isConsistent)) create.push(replica);
    if (replica.isConsistent) continue;
    if (replica.leader?.id !== replica.replica) follow.push(replica);
    else if (own?.role === "leader" && own.term >= replica.term) continue;
    else if (own !== undefined && isRaised(own, replica, present.raisedTerm))
      leadRaised.push({ ...replica, term: own.term });
    // Without a manager, the replica normally chooses a new term itself. It must not if the topology names a successor.
    // Before the restart, this node may have reported its step-down, so the manager may have let the successor lead.
    else if (!present.isConfirmed) (replica.successor === undefined ? raise : follow).push(replica);
    else if (replica.term > (own?.term ?? 0)) lead.push(replica);
    else follow.push(replica);
  }
  const drop = present.isConfirmed ? [...present.all].filter(({ replica }) => !kept.has(replica)) : [];
  return { drop, create, lead, leadRaised, raise, follow };
}

function isRaised(
  own: PresentReplica,
  wanted: WantedReplica,
  raisedTerm: (replica: ReplicaId) => number | undefined,
): boolean {
  const term = raisedTerm(own.replica);
  return term !== undefined && term === own.term && term >= wanted.term;
}
