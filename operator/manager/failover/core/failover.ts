/**
 * Plans a failover. Pure.
 * It revokes the failed node's lease, and waits until the lease has certainly expired, so that the node is fenced.
 * It then makes followers the leaders, and finally allows the node a lease again.
 * Each call takes one step from the stored state, so a new manager can continue the failover.
 *
 * Invariants
 * 1. Only a fenced node is replaced.
 * 2. A lease is revoked only if some slot can get a new leader.
 * 3. A replica that is receiving a snapshot never leads.
 * 4. The slots of a `Together` table get the same successor, or none.
 * 5. If a slot's in-sync set has members, its successor has every acknowledged write, unless a user accepts data loss.
 *
 * A table that is being made consistent fails over in the same way until its first election.
 * That election then needs the successor's vote instead of the failed leader's.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import { REPLICA_COPYING, REPLICA_IN_SYNC, REPLICA_ORPHANED } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId, TableId } from "../../../../node/meta/ids.ts";
import { isBarred } from "../../../../node/meta/lease-rules.ts";
import { hasSetMembers } from "../../../../node/meta/topology/in-sync-set.ts";
import type { Replica, SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import type { Explanation } from "../../../diagnosis/finding.ts";
import { hasElected } from "../../consensus/core/elected.ts";
import { awaitsFormerLeader, leapTerm } from "../../consensus/core/lost-majority.ts";
import { canVote, isMajority } from "../../consensus/core/majorities.ts";
import { type ClusterState, isRetired, memberIds } from "../../core/cluster-state.ts";
import { isReplicaInSync } from "../../core/plan.ts";
import {
  changeSlots,
  leaderNodeOf,
  ledBy,
  type PlacedSlot,
  slotsAssignedTo,
  slotsLedBy,
} from "../../core/slot-changes.ts";
import { commonNodes, type Group, groupSlots, replicaOn, wantsTogether } from "../../core/together.ts";
import { ledAfterLoss } from "../../in-sync/core/set-starts.ts";
import { findCompleteFollowers, findCompleteInSet, hearsEnough } from "./complete-followers.ts";
import { canBeFenced, isFenced, isUnawareOfLeases, type NodeReports, promiseOf, withBar } from "./leases.ts";
import { type LossView, LossWindow } from "./loss-window.ts";
import { chooseBest, findRefusal } from "./successor-rules.ts";
import { isUnresponsive } from "./witnesses.ts";

/** A request to fail over the slots that a node leads. */
export interface Replacement {
  readonly node: NodeId;
  /** The user accepts a successor that may lack acknowledged writes, and confirms that the unreachable nodes have stopped. */
  readonly acceptsLoss?: boolean;
  /** Set if the failover was triggered by the node's registration after a restart. The node itself is running again. */
  readonly isRestarted?: boolean;
  /** The node that should take over. If absent, any follower may. */
  readonly to?: NodeId | undefined;
  /** Set if the failover begins early, because the node's disk is stalled. Slots without a healthy follower keep their leader. */
  readonly isStalled?: boolean;
  /** Limits the failover to one slot. If absent, it covers all slots that the node leads. */
  readonly only?: { readonly table: TableId; readonly index: number } | undefined;
}

export interface FailoverView extends NodeReports {
  /** Whether most nodes have lost contact with the node. */
  isAbsent(node: NodeId): boolean;
}

/** Takes the next failover step for each node that is in `replacements` or whose lease is revoked. */
export function planFailover(before: ClusterState, replacements: readonly Replacement[], view: LossView): ClusterState {
  let state = before;
  for (const node of before.nodes.keys()) {
    const replacement = replacements.find((one) => one.node === node);
    const isHeld = isBarred(before.settings.leases, node);
    const step = replacement && replace(state, replacement, view);
    state = step ?? (isHeld ? withBar(state, node, true) : state);
  }
  return state;
}

/** Takes the next step of one node's failover. Returns undefined if no slot can get a new leader. */
function replace(state: ClusterState, replacement: Replacement, view: LossView): ClusterState | undefined {
  const { node, acceptsLoss = false } = replacement;
  const fencing = { node, isVouched: acceptsLoss };
  const choice = new SuccessorChoice(state, replacement, view);
  const slots = slotsToFailOver(state, replacement, view).filter((placed) => choice.eligible(placed).length > 0);
  if (slots.length === 0 || !canBeFenced(state, fencing, view)) return undefined;
  if (!isRetired(state, node) && !isBarred(state.settings.leases, node)) return withBar(state, node, false);
  if (!isFenced(state, fencing, view)) return state;
  // In a table that is being switched to consistent, raise the slots' terms by a large step.
  // Their voters may have reached higher terms in elections that the manager does not know of.
  const joining = slots.filter(({ slot }) => slot.consensus !== undefined);
  const terms = new Map(
    [...Map.groupBy(joining, ({ table }) => table)].map(([table, its]) => [table, leapTerm(its, view)]),
  );
  return changeSlots(state, slots, (placed) => {
    const chosen = choice.choose(placed);
    if (chosen === undefined) return undefined;
    const isLossy = acceptsLoss && !choice.isProven(placed.slot, chosen);
    const slot = (isLossy ? ledAfterLoss : ledBy)(placed.slot, chosen.id, view);
    return { ...slot, term: terms.get(placed.table) ?? slot.term, ...(isLossy && { acceptsLoss }) };
  });
}

function slotsToFailOver(state: ClusterState, replacement: Replacement, view: FailoverView): PlacedSlot[] {
  return [...slotsToReplace(state, replacement), ...listUnelected(state, replacement, view)];
}

/**
 * Returns the slots that cannot hold their first election without this node, in tables that are being made consistent.
 * That election needs the vote of the former leader, so the node must be failed over.
 * - A restarted node can vote again, so its slots are listed only if it came back with an old volume.
 * - If the user accepts data loss, no slots are listed, because lost-majority.ts handles that case.
 */
function listUnelected(state: ClusterState, replacement: Replacement, view: FailoverView): PlacedSlot[] {
  const { node, acceptsLoss, isRestarted } = replacement;
  if (acceptsLoss || isRetired(state, node)) return [];
  const isWaiting = (slot: SlotAssignment) =>
    slot.consensus === "joining" &&
    (isRestarted ? awaitsFormerLeader(slot, view) : !hasElected(slot, view)) &&
    isMajority(slot, (voter) => voter.node !== node && canVote(slot, voter, view));
  return slotsLedBy(state, node).filter((placed) => isWaiting(placed.slot) && isMeant(state, replacement, placed));
}

/**
 * A table that is being made consistent cannot hold its first election without the vote of each slot's former leader.
 * Returns whether some slot is waiting for this node's vote, and a failover could replace the node so that the election proceeds.
 */
export function canReplaceFormerLeader(state: ClusterState, replacement: Replacement, view: LossView): boolean {
  const slots = listUnelected(state, replacement, view);
  if (slots.length === 0 || !canBeFenced(state, { node: replacement.node, isVouched: false }, view)) return false;
  const choice = new SuccessorChoice(state, replacement, view);
  return slots.some((placed) => choice.eligible(placed).length > 0);
}

/**
 * Returns the slots of `replacement.node` that this failover must give a new leader.
 * For a retired node, these are the leaderless slots that still list a replica on it.
 * Consistent tables are left out, because they elect their own leaders.
 */
export function slotsToReplace(state: ClusterState, replacement: Replacement): PlacedSlot[] {
  const isIts = (slot: SlotAssignment) =>
    slot.consensus === undefined && formerLeaderOf(state, slot) === replacement.node;
  return slotsLedBy(state, replacement.node, undefined).filter(
    (placed) => isIts(placed.slot) && isMeant(state, replacement, placed),
  );
}

/** Whether the failover request covers this slot. A request for one slot of a `Together` table covers all of the table's slots. */
export function isMeant(state: ClusterState, { only }: Replacement, { table, index }: PlacedSlot): boolean {
  return only === undefined || (only.table === table && (only.index === index || wantsTogether(state, table)));
}

/**
 * Divides the slots of a failover into groups. All slots of a group must get the same successor.
 * The slots of a `Together` table form one group, provided that one node has a follower of each of them.
 * Running moves do not split that group, because clients may already run transactions across its slots.
 */
function groupsToReplace(state: ClusterState, replacement: Replacement, view: FailoverView): Group[] {
  const followersOf = ({ slot }: PlacedSlot) =>
    slot.replicas.filter(({ node, isLearner }) => node !== replacement.node && !isLearner);
  return [...Map.groupBy(slotsToFailOver(state, replacement, view), ({ table }) => table)].flatMap(([table, slots]) =>
    wantsTogether(state, table) && commonNodes(slots, followersOf).length > 0
      ? [slots as [PlacedSlot, ...PlacedSlot[]]]
      : groupSlots(state, slots),
  );
}

export function formerLeaderOf(state: ClusterState, slot: SlotAssignment): NodeId | undefined {
  return leaderNodeOf(slot) ?? slot.replicas.find(({ node }) => isRetired(state, node))?.node;
}

export interface FailoverBlocker extends Explanation {
  /** Set if the blocker is a brief wait that every failover goes through. Such a blocker is reported only if it persists. */
  readonly isUsualStep?: true;
}

/** Returns the reason why some of the node's slots cannot get a successor, or undefined if nothing blocks the failover. */
export function explainBlocker(
  state: ClusterState,
  replacement: Replacement,
  view: LossView,
): FailoverBlocker | undefined {
  const { node, acceptsLoss = false } = replacement;
  const choice = new SuccessorChoice(state, replacement, view);
  const slots = slotsToFailOver(state, replacement, view);
  const stuck = slots.filter((placed) => choice.eligible(placed).length === 0);
  const name = state.nodes.get(node)?.node.name;
  const force = `\`pika failover ${isRetired(state, node) ? node : name} --accept-data-loss\``;
  if (stuck.length < slots.length && !canBeFenced(state, { node, isVouched: acceptsLoss }, view)) {
    if (isUnawareOfLeases(state, node, view)) {
      return {
        text: `${name} went down before it learned that the upgraded cluster uses leases, so it could restart and lead without a lease`,
        remedy: `bring it back, or, if it will not return, run ${force}`,
      };
    }
    return {
      text: `too few nodes are left to make sure that ${name} has stopped`,
      remedy: `bring nodes back, or, if the unreachable ones have stopped, run ${force}`,
    };
  }
  if (stuck.length === 0) return explainBar(state, node, view);
  const forced = new SuccessorChoice(state, { ...replacement, acceptsLoss: true }, view);
  const members = stuck.flatMap(({ slot }) => slot.replicas.filter(({ isSetMember }) => isSetMember));
  const down = [...new Set(members.map((one) => one.node))]
    .filter((other) => other !== node && !isRetired(state, other) && !view.isAlive(other))
    .map((other) => state.nodes.get(other)?.node.name);
  const back = `bring ${[name, ...down.slice(0, 3)].join(" or ")} back`;
  return stuck.some((placed) => placed.slot.consensus !== undefined || forced.eligible(placed).length > 0)
    ? {
        text: `${countOf(stuck.length, "slot has", "slots have")} no follower that is known to have the last writes`,
        remedy: `${back}, or run ${force}`,
      }
    : { text: `${countOf(stuck.length, "slot has", "slots have")} no other replica that could lead`, remedy: back };
}

function explainBar(state: ClusterState, node: NodeId, view: FailoverView): FailoverBlocker | undefined {
  if (!isBarred(state.settings.leases, node)) return undefined;
  const isLate = (by: NodeId) =>
    by !== node && view.isAlive(by) && !Number.isFinite(promiseOf(state, { node, by }, view));
  const names = memberIds(state)
    .filter(isLate)
    .map((late) => state.nodes.get(late)?.node.name);
  if (names.length === 0) return undefined;
  return {
    text: `the failover waits for ${names.slice(0, 3).join(", ")} to write the topology`,
    remedy: "if this persists, free disk space there or repair the disk",
    isUsualStep: true,
  };
}

/**
 * Whether a slot is stuck without a serving leader, because this node should lead it but cannot reach the manager.
 * Either the node never learned that it is the leader, or it has stepped down for a hand-over that it cannot report.
 */
export function isStranding(state: ClusterState, node: NodeId, view: FailoverView): boolean {
  if (view.isAlive(node)) return false;
  // The check below concludes that the leader is not serving if none of its followers is in sync.
  // That holds only for asynchronous slots, so skip the others. While a table is being made consistent, the followers disconnect,
  // but a leader that has not heard of the switch keeps serving.
  const slots = slotsAssignedTo(state, node).filter(({ slot }) => slot.consensus === undefined);
  return slots.some(({ slot }) =>
    slot.replicas.every((replica) => {
      const position = view.positionOf(replica.id);
      return replica.node === node
        ? (position?.term ?? 0) < slot.term || slot.successor !== undefined
        : !isReplicaInSync(replica, view);
    }),
  );
}

class SuccessorChoice {
  readonly #state: ClusterState;
  readonly #replacement: Replacement;
  readonly #view: LossView;
  /** The live members that their peers can reach. */
  readonly #present: ReadonlySet<NodeId>;
  readonly #window: LossWindow;
  readonly #chosenCounts = new Map<NodeId, number>();
  readonly #groups = new Map<
    SlotAssignment,
    { readonly slots: Group; readonly nodes: readonly NodeId[]; chosen?: NodeId | undefined }
  >();

  constructor(state: ClusterState, replacement: Replacement, view: LossView) {
    const { node } = replacement;
    const { leases } = state.settings;
    const others = memberIds(state).filter((other) => other !== node && view.isAlive(other));
    const nodes = others.filter((other) => !view.isAbsent(other) && !isBarred(leases, other));
    this.#state = state;
    this.#replacement = replacement;
    this.#view = view;
    this.#present = new Set(nodes);
    this.#window = new LossWindow(state, node, view);
    for (const slots of groupsToReplace(state, replacement, view)) this.#addGroup(slots);
  }

  eligible({ slot }: PlacedSlot): readonly NodeId[] {
    return this.#groups.get(slot)?.nodes ?? [];
  }

  /** Whether the slot has set members, and the follower is known to have every acknowledged write. */
  isProven(slot: SlotAssignment, follower: Replica): boolean {
    return hasSetMembers(slot) && findCompleteInSet(this.#state, slot, this.#view).includes(follower);
  }

  #addGroup(slots: Group): void {
    const among = (isWanted: (slot: SlotAssignment, follower: Replica) => boolean) =>
      commonNodes(slots, (placed) => this.#fitting(placed).filter((one) => isWanted(placed.slot, one)));
    // A user who accepts data loss still loses as little as possible. Even a suspect member lacks only its last entries.
    const safer =
      this.#replacement.acceptsLoss && slots.some(({ slot }) => hasSetMembers(slot))
        ? [among((slot, one) => this.isProven(slot, one)), among((_, one) => one.isSetMember === true)]
        : [];
    const group = { slots, nodes: safer.find((nodes) => nodes.length > 0) ?? among(() => true) };
    // The slots of a `Together` table should all fail over to one node.
    // If no node qualifies for all of them, and the user accepts data loss, choose a successor for each slot separately.
    const isSplit = group.nodes.length === 0 && slots.length > 1 && this.#replacement.acceptsLoss;
    for (const placed of slots) {
      if (isSplit) this.#addGroup([placed]);
      else this.#groups.set(placed.slot, group);
    }
  }

  #fitting({ table, slot }: PlacedSlot): Replica[] {
    const { to, acceptsLoss } = this.#replacement;
    const isHeard = ({ id, node }: Replica) =>
      this.#present.has(node) && (this.#view.positionOf(id)?.state ?? REPLICA_COPYING) !== REPLICA_COPYING;
    const heard = slot.replicas.filter(isHeard);
    const wanted = heard.filter((replica) => (to ?? replica.node) === replica.node && !this.#isRefused(slot, replica));
    if (acceptsLoss) return wanted;
    if (hasSetMembers(slot)) return wanted.filter((replica) => this.isProven(slot, replica));
    // A table with `replicas: 1` has a follower only during a move. Do not fail over to it automatically.
    // Such a table never loses writes to an automatic failover, and a move must not change that.
    if (slot.move !== undefined && this.#state.tables.get(table)?.table.replicas === 1) return [];
    const minInSync = this.#state.tables.get(table)?.table.minInSyncReplicas ?? 0;
    if (!hearsEnough(slot, { heard, minInSync }, this.#view)) return [];
    const isPresent = (node: NodeId) => this.#present.has(node);
    const complete = findCompleteFollowers(this.#state, { table, slot }, { view: this.#view, isPresent });
    // While a standby loads its initial data (`filling`), followers can lag by a whole snapshot.
    // They may still take over: nobody reads the table yet, and the archive has the missing data.
    const isFilling = this.#state.tables.get(table)?.table.standby === "filling";
    return wanted.filter(
      (replica) =>
        complete.includes(replica) ||
        (isFilling && !replica.isLearner && !this.#isBehindLiveLeader(slot, replica)) ||
        (this.#isReady(slot, replica) && this.#window.admits(slot, replica, minInSync > 0)),
    );
  }

  /** Whether the leader still runs, and is a better choice than this follower. */
  #isRefused(slot: SlotAssignment, follower: Replica): boolean {
    const { isRestarted, isStalled } = this.#replacement;
    if (!isRestarted && !isStalled) return false;
    const occasion = isRestarted ? "restartedLeader" : "stalledDisk";
    return findRefusal(follower, slot, { occasion, state: this.#state, view: this.#view }) !== undefined;
  }

  /**
   * Chooses the slot's new leader. Only followers that have confirmed the revocation of the old leader's lease qualify.
   * Before the successor leads, it fetches any newer entries from the other replicas.
   */
  choose({ slot }: PlacedSlot): Replica | undefined {
    const group = this.#groups.get(slot);
    if (group !== undefined) group.chosen ??= this.#chooseNode(group.slots, group.nodes);
    return replicaOn(slot, group?.chosen);
  }

  #chooseNode(slots: Group, nodes: readonly NodeId[]): NodeId | undefined {
    const view = this.#view;
    const hasPromised = (by: NodeId) =>
      Number.isFinite(promiseOf(this.#state, { node: this.#replacement.node, by }, view));
    const isLeaving = (node: NodeId) => this.#state.nodes.get(node)?.isRelieved === true;
    const indexOf = (node: NodeId) =>
      slots
        .flatMap(({ slot }) => replicaOn(slot, node) ?? [])
        .reduce((sum, { id }) => sum + (view.positionOf(id)?.index ?? 0), 0);
    const chosenCountOf = (node: NodeId) => this.#chosenCounts.get(node) ?? 0;
    const isDoubtful = (node: NodeId) => slots.some(({ slot }) => this.#mayMissEntries(slot, node, nodes));
    const chosen = chooseBest(
      { slots, nodes, isDoubtful, isAvailable: hasPromised, logLengthOf: indexOf, isLeaving, loadOf: chosenCountOf },
      view,
    );
    if (chosen !== undefined) this.#chosenCounts.set(chosen, chosenCountOf(chosen) + slots.length);
    return chosen;
  }

  /**
   * Whether one of `rivals` has a longer log than the node, and the node might not fetch the difference promptly.
   * Those entries may have been confirmed by WAIT, so a shorter replay is no reason to choose this node.
   */
  #mayMissEntries(slot: SlotAssignment, node: NodeId, rivals: readonly NodeId[]): boolean {
    const positionOn = (one: NodeId) => {
      const replica = replicaOn(slot, one);
      return replica && this.#view.positionOf(replica.id);
    };
    const { index = 0, state } = positionOn(node) ?? {};
    // A forced failover also considers followers that are far behind, and that may need a snapshot.
    const isFarBehind = this.#replacement.acceptsLoss && state !== REPLICA_IN_SYNC && state !== REPLICA_ORPHANED;
    const peers = this.#view.reportOf(node)?.peers ?? [];
    const isReached = (rival: NodeId) => peers.some((peer) => peer.node === rival && !isUnresponsive(peer));
    return rivals.some((rival) => (positionOn(rival)?.index ?? 0) > index && (isFarBehind || !isReached(rival)));
  }

  #isReady(slot: SlotAssignment, replica: Replica): boolean {
    const state = this.#view.positionOf(replica.id)?.state;
    return (state === REPLICA_IN_SYNC || state === REPLICA_ORPHANED) && !this.#isBehindLiveLeader(slot, replica);
  }

  /**
   * Whether the slot's leader is running again after a restart, and has a longer log than this replica.
   * Such a replica must not take over. That would lose writes, while waiting for the leader loses none.
   */
  #isBehindLiveLeader(slot: SlotAssignment, { id }: Replica): boolean {
    const leader = slot.replicas[slot.leader];
    const own = leader && this.#view.isAlive(leader.node) ? this.#view.positionOf(leader.id) : undefined;
    const isCutOff = own?.state === REPLICA_IN_SYNC && !this.#replacement.isRestarted;
    return own !== undefined && !isCutOff && own.index > (this.#view.positionOf(id)?.index ?? 0);
  }
}
