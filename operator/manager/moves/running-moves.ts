/**
 * Advances running moves through their stages, or rolls them back (docs/decisions/0032-moves.md#adding-and-removing-replicas).
 * The stages follow from the metadata, so a new leading manager continues the moves.
 * It lacks only the observations kept here in memory, which delays the next stage a little.
 */

import { present } from "../../../node/base/assert.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import type { Blocker } from "../../../node/meta/api/moves-api.ts";
import type { NodeId, ReplicaId } from "../../../node/meta/ids.ts";
import { isBarred } from "../../../node/meta/lease-rules.ts";
import { isMarked } from "../../../node/meta/topology/in-sync-set.ts";
import type { Replica, SlotAssignment } from "../../../node/meta/topology/topology.ts";
import type { BackupBook } from "../backup/backup-book.ts";
import type { VoterGate } from "../consensus/core/voter-gate.ts";
import { type ClusterState, isRetired } from "../core/cluster-state.ts";
import { isOutsideSet, usesSet } from "../core/set-standing.ts";
import { leaderNodeOf, type PlacedSlot } from "../core/slot-changes.ts";
import { isInSyncNow, isLed } from "../core/status.ts";
import { isUnsynced } from "../core/synced-logs.ts";
import { isAllowed } from "../core/table-nodes.ts";
import { changeGroups, type Group, nodeOf, type SlotChange } from "../core/together.ts";
import type { FailoverView } from "../failover/core/failover.ts";
import { nameSuccessors } from "../failover/core/hand-overs.ts";
import type { Warmings } from "../failover/warmings.ts";
import { abandonMove, findMoving, finishMove, isSourceNeeded, stageOf, undoMove } from "./core/move-marks.ts";
import { listNames } from "./core/plan-moves.ts";
import { type FailedMove, MAX_FAILURES } from "./failed-moves.ts";
import type { MoveProgress } from "./progress.ts";

export interface RunningMovesDeps {
  readonly electedMs: number;
  readonly progress: MoveProgress;
  readonly warmings: Warmings;
  readonly backups: Pick<BackupBook, "findStallMs">;
  readonly isFull: (node: NodeId) => boolean;
  readonly onFailed: (move: FailedMove) => void;
}

/** How long a move waits for a node that is down, or for any progress. */
const MAX_WAIT_MS = 5 * 60 * 1000;
/** The minimum delay before the old replica is removed. It gives a new replica on 0.8.0, which reports no syncs, time for one. */
const LINGER_MS = 1200;
/** A removal is reported as blocked once it has waited this long for replicas to catch up. */
const OVERDUE_MS = 60_000;
/**
 * A node whose leaders are evicted can block moves. It is reported as a blocker only after moves have stalled for this long.
 * The delay avoids reporting a node that is merely shutting down, which also evicts its leaders.
 */
const RELIEF_MS = 10_000;

/**
 * An old replica is kept for the archiver until the table's archive has not grown for this long.
 * Without a limit, a broken backup would block every drain, long after the node has had to drop that log anyway.
 */
const ARCHIVE_STALL_MS = 60 * 60 * 1000;
/** The same limit if the wait keeps a disk full, or a slot short of a replica. An idle table's archive grows every 30 s. */
const URGENT_ARCHIVE_STALL_MS = 60_000;

/** The observed progress of one move's hand-over and removal stages. */
interface Departure {
  readonly term: number;
  /** The terms of the slot during which this move attempted a hand-over. */
  readonly handOverTerms: Set<number>;
  /** The epoch in which the move was first seen in its `removing` stage. */
  epoch?: number;
  /**
   * The log index that the remaining replicas must have synced before the old replica is removed.
   * It is the leader's index after the leader has stored the topology of `epoch`, and so knows of the removal.
   * Later writes do not rely on acknowledgements from the old replica.
   */
  index?: number | undefined;
  sinceMs?: number;
}

export class RunningMoves {
  finishedCount = 0;
  readonly #deps: RunningMovesDeps;
  /** The progress of each move, keyed by the departing replica. */
  #departures = new Map<ReplicaId | undefined, Departure>();

  constructor(deps: RunningMovesDeps) {
    this.#deps = deps;
  }

  /**
   * Updates the tracked progress of each running move.
   * @param state the committed state.
   */
  watch(state: ClusterState, view: FailoverView): void {
    const known = this.#departures;
    this.#departures = new Map();
    for (const { slot } of findMoving(state)) {
      const { term, move } = slot;
      const before = known.get(move?.from);
      const departure: Departure =
        before?.term === term ? before : { term, handOverTerms: before?.handOverTerms ?? new Set() };
      this.#departures.set(move?.from, departure);
      if (stageOf(slot) === "handingOver" && slot.successor !== undefined) departure.handOverTerms.add(term);
      const leader = slot.replicas[slot.leader];
      if (stageOf(slot) !== "removing" || leader === undefined) continue;
      departure.epoch ??= state.epoch;
      departure.sinceMs ??= view.nowMs;
      const isKnown = isLed(slot, view) && (view.reportOf(leader.node)?.keptEpoch ?? 0) >= departure.epoch;
      if (isKnown) departure.index ??= view.positionOf(leader.id)?.index;
    }
  }

  advance(before: ClusterState, view: FailoverView, gate: VoterGate): ClusterState {
    const moving = findMoving(before);
    if (moving.length === 0) return before;
    const state = changeGroups(before, moving, (group) => {
      const change = this.#decide(before, group, view);
      if (change && !group.every((placed) => gate.allows({ ...placed, slot: change(placed.slot) }))) return undefined;
      if (change === finishMove) this.finishedCount += group.length;
      return change;
    });
    const { progress, warmings } = this.#deps;
    const planner = (next: ClusterState) =>
      nameSuccessors(next, { slots: findMoving(next).filter(({ slot }) => stageOf(slot) === "handingOver") }, view);
    const named = warmings.defer(state, { cause: "move", planner }, view);
    if (state !== before) progress.noteStep();
    if (warmings.delaysMove) progress.noteWarming();
    return named;
  }

  /**
   * Returns a blocker for the moves that cannot remove their old replica,
   * because other live replicas have still not caught up after OVERDUE_MS.
   */
  explainOverdue(state: ClusterState, view: FailoverView): Blocker[] {
    const waiting = findMoving(state).flatMap(({ slot }) => {
      const { sinceMs = view.nowMs } = this.#departures.get(slot.move?.from) ?? {};
      if (view.nowMs - sinceMs < OVERDUE_MS || !isLed(slot, view)) return [];
      const behind = slot.replicas.filter(
        (one) =>
          one.id !== slot.move?.from && !one.isLearner && view.isAlive(one.node) && !hasCaughtUp(slot, one, view),
      );
      return behind.length === 0 ? [] : [{ from: nodeOf(slot, slot.move?.from), behind }];
    });
    if (waiting.length === 0) return [];
    const late = listNames(
      namesOf(
        state,
        waiting.flatMap(({ behind }) => behind.map(({ node }) => node)),
      ),
    );
    const text = `${countOf(waiting.length, "replica stays", "replicas stay")} until those on ${late} have caught up: check the links and disks there`;
    return [
      {
        reason: "NodeAway",
        text,
        nodes: namesOf(
          state,
          waiting.map(({ from }) => from),
        ),
      },
    ];
  }

  /** Returns a blocker for the moves that have kept their old replica for the archiver for OVERDUE_MS. */
  explainArchive(state: ClusterState, view: FailoverView): Blocker[] {
    const waiting = findMoving(state).filter((placed) => {
      const { sinceMs = view.nowMs } = this.#departures.get(placed.slot.move?.from) ?? {};
      return view.nowMs - sinceMs >= OVERDUE_MS && this.#awaitsArchiver(state, placed, view);
    });
    if (waiting.length === 0) return [];
    const nodes = namesOf(
      state,
      waiting.map(({ slot }) => nodeOf(slot, slot.move?.from)),
    );
    const text = `replicas stay on ${listNames(nodes)} until the archiver has stored their logs: check the backup in \`pika status\`. They are removed once the archive has stalled for an hour, which can leave a gap in it`;
    return [{ reason: "ArchiveBehind", text, nodes }];
  }

  /**
   * Returns a blocker for moves that cannot finish, because the old replica leads its slot and no other node may take over.
   * This happens when a user has run `pika handover` on all the slot's other nodes, so that none of them may lead.
   */
  explainRelieved(state: ClusterState): Blocker[] {
    if (this.#deps.progress.idleMs < RELIEF_MS) return [];
    const waiting = findMoving(state)
      .map(({ slot }) => slot)
      .filter((slot) => lacksEligibleSuccessor(state, slot));
    if (waiting.length === 0) return [];
    const relieved = namesOf(state, waiting.flatMap(stayingNodesOf));
    const text = `${countOf(waiting.length, "replica stays because it leads", "replicas stay because they lead")} and ${listNames(relieved)} may not: run \`pika handover ${relieved[0]} --undo\``;
    return [{ reason: "NodeAway", text, nodes: namesOf(state, waiting.map(leaderNodeOf)) }];
  }

  #decide(state: ClusterState, group: Group, view: FailoverView): SlotChange | undefined {
    if (group.some(({ slot }) => slot.successor !== undefined || slot.leader < 0)) return undefined;
    const [{ table, index, slot }] = group;
    const record = present(state.tables.get(table), "a table");
    const from = present(nodeOf(slot, slot.move?.from), "the node that a replica leaves");
    const to = nodeOf(slot, slot.move?.to);
    if (to === undefined) {
      if (slot.replicas.length <= record.table.replicas) return undoMove;
    } else if (to !== leaderNodeOf(slot)) {
      const reason = group
        .map((placed) => this.#failureOf(state, placed.slot, view))
        .find((text) => text !== undefined);
      if (reason !== undefined) this.#deps.onFailed({ table, slot: index, from, to, reason, atMs: view.nowMs });
      const isUnwanted = stageOf(slot) !== "removing" && !isAllowed(record, state.nodes.get(to)?.node);
      // Roll the move back if its target is unreachable and that blocks writes.
      // Once the copy is done, the target counts towards `minInSyncReplicas` in place of the old replica.
      // If that setting requires every follower, no write succeeds until the old replica counts again.
      // A slot with an in-sync set needs no rollback, because the old replica stays in the set or rejoins it.
      const isMissed =
        slot.consensus === undefined &&
        !usesSet(slot) &&
        stageOf(slot) !== "copying" &&
        view.isAbsent(to) &&
        record.table.replicas - 1 === record.table.minInSyncReplicas;
      if (reason !== undefined || isMissed || isUnwanted || this.#isLongDown(to, view)) return undoMove;
    }
    // A slot has one move at a time, so a move that waits for a dead node would block that node's drain for ever.
    const isGivenUp = (node: NodeId) => !view.isAlive(node) && !isAllowed(record, state.nodes.get(node)?.node);
    if (group.some((placed) => waitsOnlyFor(placed.slot, isGivenUp))) return abandonMove;
    const isDone = (placed: PlacedSlot) =>
      this.#mayRemove(state, placed, view) && !this.#awaitsArchiver(state, placed, view);
    return group.every(isDone) ? finishMove : undefined;
  }

  /**
   * Whether the old replica must stay, because it may have the only copy of log entries that the archive lacks.
   * It stays in the topology, so a drain, a scale-in and a replacement of volumes wait too.
   */
  #awaitsArchiver(state: ClusterState, { table, slot }: PlacedSlot, view: FailoverView): boolean {
    const from = slot.replicas.find(({ id }) => id === slot.move?.from);
    if (from === undefined || from.isLearner || isRetired(state, from.node)) return false;
    if (!state.tables.get(table)?.table.isArchived) return false;
    const stallMs = this.#deps.backups.findStallMs(table, from.id);
    if (stallMs === undefined) return false;
    // A slot has one move at a time, so this one would also delay the replacement of a dead node's replica.
    const isUrgent = this.#deps.isFull(from.node) || slot.replicas.some(({ node }) => this.#isLongDown(node, view));
    return stallMs < (isUrgent ? URGENT_ARCHIVE_STALL_MS : ARCHIVE_STALL_MS);
  }

  #failureOf(state: ClusterState, slot: SlotAssignment, view: FailoverView): string | undefined {
    if (lacksEligibleSuccessor(state, slot)) return undefined;
    const isJoining = slot.replicas.some((one) => one.id === slot.move?.to && isOutsideSet(slot, one));
    const isStalled = (stageOf(slot) !== "removing" || isJoining) && this.#deps.progress.idleMs >= MAX_WAIT_MS;
    const areAlive = [leaderNodeOf(slot), nodeOf(slot, slot.move?.to)].every((node) => node && view.isAlive(node));
    const learner = slot.replicas.find(({ id, isLearner }) => isLearner && id === slot.move?.to);
    if (isStalled && areAlive) {
      // Name the last copy error in the message. The move may have stalled only because the leader is backing off after it.
      const reason = learner && this.#deps.progress.lastFailureOf(learner);
      return `no progress for five minutes; ${reason ? `the last copy failed: ${reason}` : "check the link between the nodes"}`;
    }
    const handOverCount = this.#departures.get(slot.move?.from)?.handOverTerms.size ?? 0;
    if (stageOf(slot) === "handingOver" && handOverCount >= MAX_FAILURES)
      return `${MAX_FAILURES} times no follower caught up for the hand-over`;
    return learner && this.#deps.progress.failureOf(learner);
  }

  #mayRemove(state: ClusterState, { table, slot }: PlacedSlot, view: FailoverView): boolean {
    const { term, epoch = 0, index, sinceMs = view.nowMs } = this.#departures.get(slot.move?.from) ?? {};
    if (index === undefined || term !== slot.term || view.nowMs - sinceMs < LINGER_MS || !isLed(slot, view))
      return false;
    // Only the leader can tell when a drop from the in-sync set is safe, so wait until it has asked for the old replica's drop.
    const isAwaited = (replica: Replica) => replica.id === slot.move?.from && isMarked(replica);
    if (slot.consensus === undefined && slot.replicas.some(isAwaited)) return false;
    // Whether a replica's log has reached `index`. The leader always passes, because its reported index can go down.
    // A leader whose log has only the initial entry first reports index 1, and then index 0 once it serves.
    const hasIndex = ({ id }: Replica) =>
      id === slot.replicas[slot.leader]?.id || (view.positionOf(id)?.index ?? 0) >= index;
    const hasSynced = (replica: Replica) =>
      (view.reportOf(replica.node)?.keptEpoch ?? 0) >= epoch && !isUnsynced(replica, index, view);
    // Do not count a replica whose node is unreachable or has its lease revoked.
    // The node may have died since it last reported being in sync.
    const hasAll = (replica: Replica) =>
      hasCaughtUp(slot, replica, view) &&
      hasIndex(replica) &&
      hasSynced(replica) &&
      !view.isAbsent(replica.node) &&
      !isBarred(state.settings.leases, replica.node);
    const whole = slot.replicas
      .filter((replica) => replica.id !== slot.move?.from && hasAll(replica))
      .map(({ id }) => id);
    const { replicas = 1, minInSyncReplicas = 0 } = state.tables.get(table)?.table ?? {};
    // If the old replica is alive, keep it until the other replicas have caught up.
    // It may be the only follower with a write that a client's WAIT has already counted as replicated.
    const isWorthWaiting = slot.replicas.some(({ id, node }) => id === slot.move?.from && view.isAlive(node));
    const others = slot.replicas.filter(
      ({ id, node, isLearner }) =>
        isWorthWaiting && id !== slot.move?.from && !isLearner && !this.#isLongDown(node, view),
    );
    const needed = [slot.replicas[slot.leader]?.id, slot.move?.to, ...others.map(({ id }) => id)].filter(
      (id) => id !== undefined,
    );
    const minInSync = slot.consensus === undefined ? minInSyncReplicas : 0;
    const neededCount = slot.move?.to === undefined ? replicas : Math.min(minInSync + 1, slot.replicas.length - 1);
    return (
      whole.length >= neededCount && needed.every((id) => whole.includes(id)) && !this.#mayHaveTail(state, slot, view)
    );
  }

  /**
   * Whether the replica that the move removes may hold writes that it never replicated before a failover.
   * If so, its removal waits, so that its node can first save those writes in `lost-writes/`.
   */
  #mayHaveTail(state: ClusterState, slot: SlotAssignment, view: FailoverView): boolean {
    if (slot.consensus !== undefined) return false;
    const from = present(
      slot.replicas.find(({ id }) => id === slot.move?.from),
      "the replica that goes",
    );
    if (state.settings.leases?.bars[from.node] === undefined || from.isLearner || isInSyncNow(slot, from, view))
      return false;
    const waitedMs = view.nowMs - (this.#departures.get(from.id)?.sinceMs ?? view.nowMs);
    return waitedMs < MAX_WAIT_MS && !this.#isLongDown(from.node, view);
  }

  #isLongDown(node: NodeId, view: FailoverView): boolean {
    return view.nowMs - (view.reportOf(node)?.lastHeardMs ?? this.#deps.electedMs) >= MAX_WAIT_MS;
  }
}

/** Whether the move's old replica must stay in the in-sync set only because replicas on the given nodes are outside it. */
function waitsOnlyFor(slot: SlotAssignment, isGiven: (node: NodeId) => boolean): boolean {
  const outside = slot.replicas.filter((replica) => isOutsideSet(slot, replica));
  return isSourceNeeded(slot) && outside.every(({ id, node }) => id !== slot.move?.to && isGiven(node));
}

function hasCaughtUp(slot: SlotAssignment, replica: Replica, view: FailoverView): boolean {
  return isInSyncNow(slot, replica, view) && !isOutsideSet(slot, replica);
}

/** Returns the nodes that keep a replica of the slot after its move. */
function stayingNodesOf({ replicas, move }: SlotAssignment): NodeId[] {
  return replicas.filter(({ id }) => id !== move?.from).map(({ node }) => node);
}

function lacksEligibleSuccessor(state: ClusterState, slot: SlotAssignment): boolean {
  return stageOf(slot) === "handingOver" && stayingNodesOf(slot).every((node) => state.nodes.get(node)?.isRelieved);
}

function namesOf(state: ClusterState, nodes: readonly (NodeId | undefined)[]): string[] {
  return [...new Set(nodes)].flatMap((node) => (node && state.nodes.get(node)?.node.name) ?? []).sort();
}
