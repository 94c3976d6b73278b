/**
 * Decides which followers leave and join the in-sync sets of the slots that this node leads, and asks the manager for that.
 * A request changes nothing here: replies wait for a follower until a topology shows that it is out.
 *
 * Invariants
 * 1. No drop is requested before the slot's inherited log is synced, because the follower may have the only synced copy.
 * 2. A stopping node requests nothing, so that its followers can still take over.
 * 3. A follower that makes any progress is not dropped, however slow it is.
 * 4. A join is reported only if the follower's mark is on this node's disk, so that this node waits for it after a restart too.
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { type DropReason, MAX_SET_CHANGES, type SetDrop, type SetJoin } from "../../meta/api/leadership-api.ts";
import type { NodeId } from "../../meta/ids.ts";
import { DEFAULT_DETECTION_MS, mayHoldLease } from "../../meta/lease-rules.ts";
import type { TopologySource } from "../../meta/topology/source.ts";
import type { Channel } from "../channel.ts";
import type { LeaseRenewer } from "../leadership/lease-renewer.ts";
import type { ManagerPort } from "../manager-port.ts";
import type { ReplicationLeader } from "../streams/leader.ts";
import { OwedAcknowledgements } from "./owed-acknowledgements.ts";
import type { SetFollower } from "./set-follower.ts";
import type { SyncGroup } from "./sync-group.ts";
import type { SyncLeaders } from "./sync-leaders.ts";
import type { SyncSlot } from "./sync-slot.ts";

/** A follower is dropped when its link has stayed closed for this long. A link that was only reset is back by then. */
const UNLINKED_MS = 300;
/**
 * How long a node may take for its first link, from when this node learns of it. A new node registers before it opens its data,
 * so it can be a member of a new table's sets by then. This and the detection time must end before waiting replies fail.
 */
const FIRST_LINK_MS = 5000;

export interface SetChangesDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly source: TopologySource;
  readonly manager: Pick<ManagerPort, "kept" | "keptAtStart" | "changeSets">;
  readonly leaders: Pick<SyncLeaders, "groups">;
  readonly leader: Pick<ReplicationLeader, "isLinked">;
  readonly grants: Pick<LeaseRenewer, "isMissed" | "epochOf">;
  /** Whether the peer has announced its stop. */
  readonly isStopping: (node: NodeId) => boolean;
}

/** A marked follower of a slot. */
interface Marked {
  readonly slot: SyncSlot;
  readonly follower: SetFollower;
}

/** A group's marked followers on one node. The lists are made once for each topology, so an idle slot costs nothing in a round. */
interface NodeMarks {
  readonly group: SyncGroup;
  readonly node: NodeId;
  readonly all: readonly Marked[];
  readonly awaited: readonly Marked[];
  /** The followers that a move removes. */
  readonly leaving: readonly Marked[];
}

export class SetChanges {
  readonly owed: OwedAcknowledgements;
  readonly #deps: SetChangesDeps;
  #marks: readonly NodeMarks[] = [];
  readonly #unlinkedSinceMs = new Map<NodeId, number>();
  /** Until when each node's first link is awaited. −Infinity once it has had one, or if it is not new. */
  readonly #firstLinkDueMs = new Map<NodeId, number>();
  /** The last reason that was logged for each node. */
  readonly #logged = new Map<NodeId, DropReason>();
  #isAsking = false;
  #isDue = false;
  #isStopping = false;

  constructor(deps: SetChangesDeps) {
    this.#deps = deps;
    // A node in the stored topology is not new. It may never return after a stop of the whole cluster.
    for (const node of deps.manager.keptAtStart?.nodes.keys() ?? [])
      this.#firstLinkDueMs.set(node, Number.NEGATIVE_INFINITY);
    this.owed = new OwedAcknowledgements({ isMissed: (node) => deps.grants.isMissed(node) });
  }

  /** The listeners for incoming links. They must be called after those of `deps.leader`. */
  readonly accepted = {
    onOpen: ({ peer }: Channel): void => {
      const node = peer as NodeId;
      this.#unlinkedSinceMs.delete(node);
      if (this.#firstLinkDueMs.get(node) !== Number.NEGATIVE_INFINITY) this.owed.forget(node);
      this.#firstLinkDueMs.set(node, Number.NEGATIVE_INFINITY);
    },
    onClose: ({ peer }: Channel): void => {
      const { clock, leader } = this.#deps;
      if (leader.isLinked(peer as NodeId) || this.#isStopping) return;
      this.#unlinkedSinceMs.set(peer as NodeId, clock.monotonicMs());
      if (this.#marks.some(({ node }) => node === peer)) clock.after(UNLINKED_MS + 1, () => this.check());
    },
  };

  /** From now on, no change is requested. */
  stop(): void {
    this.#isStopping = true;
  }

  /** Call this after the slots have got a new topology. */
  noteTopology(): void {
    const { leaders } = this.#deps;
    this.#marks = [...leaders.groups].flatMap((group) => {
      group.hasFailedFollower = false;
      const marked = [...group.slots.values()].flatMap((slot) =>
        slot.followers.map((follower) => ({ slot, follower })),
      );
      return [...Map.groupBy(marked, ({ follower }) => follower.node)].map(([node, all]) => ({
        group,
        node,
        all,
        awaited: all.filter(({ follower }) => follower.standing.kind === "awaited"),
        leaving: all.filter(({ slot, follower }) => slot.wanted.leaving === follower.id),
      }));
    });
    for (const node of this.#logged.keys())
      if (!this.#marks.some((one) => one.node === node)) this.#logged.delete(node);
    this.#noteNodes();
    this.check();
    for (const group of leaders.groups) group.advance();
  }

  /** Call this in each heartbeat round. */
  noteRound(): void {
    this.owed.noteRound(this.#deps.leaders.groups);
    this.check();
  }

  /** Requests the changes that are due. */
  check(): void {
    const drops: SetDrop[] = [];
    const joins: SetJoin[] = [];
    for (const { group } of this.#marks) group.hasFailedFollower = false;
    for (const marks of this.#marks) {
      const failure = this.#findFailure(marks);
      marks.group.hasFailedFollower ||= failure !== undefined;
      const [reason, dropped] = failure ?? this.#findPlannedDrop(marks);
      for (const { slot, follower } of dropped) {
        const { table, slot: number, term } = slot.wanted;
        if (isLeading(slot) && slot.isInheritanceSynced) drops.push([table, number, term, follower.id, reason]);
      }
      if (failure !== undefined) this.#logFailure(marks.node, failure);
      else if (reason !== "stopping") for (const join of this.#listJoins(marks)) joins.push(join);
    }
    if (drops.length + joins.length > 0 && !this.#isStopping) this.#ask(drops, joins);
  }

  #noteNodes(): void {
    const { clock, leader, source } = this.#deps;
    const nodes = source.current()?.nodes;
    const dueMs = clock.monotonicMs() + FIRST_LINK_MS;
    for (const node of nodes?.keys() ?? []) this.#firstLinkDueMs.getOrInsert(node, dueMs);
    for (const times of [this.#unlinkedSinceMs, this.#firstLinkDueMs])
      for (const node of times.keys()) if (!nodes?.has(node) && !leader.isLinked(node)) times.delete(node);
  }

  #findFailure({ group, node, all }: NodeMarks): readonly [DropReason, readonly Marked[]] | undefined {
    const { clock, grants, leader, source } = this.#deps;
    const nowMs = clock.monotonicMs();
    const unlinkedMs = leader.isLinked(node) ? 0 : nowMs - this.#unlinkedSinceMs.getOrInsert(node, nowMs);
    if (nowMs < (this.#firstLinkDueMs.get(node) ?? nowMs) && !this.#isFenced(node)) return undefined;
    if (unlinkedMs >= UNLINKED_MS) return ["unlinked", all];
    const detectionMs = source.current()?.leases?.detectionMs ?? DEFAULT_DETECTION_MS;
    const fault = this.owed.findFault(group, node, detectionMs);
    if (fault === "stalled" || fault === "unwritable") return [fault, all];
    // A node that has failed over is not waited for again in the slots that it only followed.
    if (this.#isFenced(node) && grants.isMissed(node)) return ["fenced", all];
    const reason = fault ?? (this.#isFenced(node) ? "fenced" : undefined);
    if (reason === undefined) return undefined;
    const mode = reason === "copying" ? "copying" : "disconnected";
    const faulty = all.filter(({ follower }) => follower.track?.mode === mode);
    // Only a member of every slot can take over a `Together` table, so there is no use in keeping the other slots.
    return faulty[0] && [reason, faulty[0].slot.wanted.isTogether ? all : faulty];
  }

  #findPlannedDrop({ node, all, leaving }: NodeMarks): readonly [DropReason, readonly Marked[]] {
    return this.#deps.isStopping(node) ? ["stopping", all] : ["moved", leaving];
  }

  /** Whether a failover has revoked the node's lease, and the node has not applied the topology that ended it. */
  #isFenced(node: NodeId): boolean {
    const { source, grants } = this.#deps;
    return !mayHoldLease(source.current()?.leases, node, grants.epochOf(node) || Number.POSITIVE_INFINITY);
  }

  /** Returns the awaited followers that have reached their join points. Those of a `Together` table join at once. */
  #listJoins({ awaited }: NodeMarks): SetJoin[] {
    const joins = awaited.map((marked) => this.#findJoin(marked)).filter((join) => join !== undefined);
    return joins.length < awaited.length && awaited[0]?.slot.wanted.isTogether ? [] : joins;
  }

  /** Fixes the follower's join point once its mark is on this node's disk. Returns the join if the follower has reached it. */
  #findJoin({ slot, follower }: Marked): SetJoin | undefined {
    const { table, slot: number, term } = slot.wanted;
    const { id, standing } = follower;
    if (!isLeading(slot) || !slot.isOpened || standing.kind !== "awaited") return undefined;
    let { joinPoint } = standing;
    if (joinPoint?.term !== term) {
      const kept = this.#deps.manager.kept?.assignments.get(table)?.[number]?.replicas.find((one) => one.id === id);
      if (kept?.awaitedEpoch !== standing.epoch) return undefined;
      joinPoint = { term, index: slot.log.appendedIndex };
      follower.fixJoinPoint(joinPoint);
    }
    return follower.has(joinPoint.index) ? [table, number, term, id, standing.epoch] : undefined;
  }

  #ask(drops: readonly SetDrop[], joins: readonly SetJoin[]): void {
    this.#isDue = this.#isAsking;
    if (this.#isAsking) return;
    this.#isAsking = true;
    const changes = { drops: drops.slice(0, MAX_SET_CHANGES), joins: joins.slice(0, MAX_SET_CHANGES) };
    void this.#deps.manager.changeSets(changes).then(() => {
      this.#isAsking = false;
      if (this.#isDue) this.check();
    });
  }

  #logFailure(node: NodeId, [reason, failed]: readonly [DropReason, readonly Marked[]]): void {
    if (this.#logged.has(node) || this.#isStopping) return;
    this.#logged.set(node, reason);
    const { logger, source } = this.#deps;
    const name = source.current()?.nodes.get(node)?.name ?? node;
    const example = failed.find(({ follower }) => follower.debt !== undefined) ?? failed[0];
    logger.warn(
      { node: name, reason, follower: example?.follower.toString() },
      "a follower has failed; writes wait until the manager drops it from the in-sync set",
    );
  }
}

function isLeading({ log, wanted, state }: SyncSlot): boolean {
  return state === "led" && log.role === "leader" && log.term === wanted.term;
}
