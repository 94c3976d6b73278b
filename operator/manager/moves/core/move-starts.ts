/** Chooses which of the planned moves start now, and explains what the others wait for. Pure. */

import { present } from "../../../../node/base/assert.ts";
import { countOf } from "../../../../node/base/text/count-of.ts";
import type { Blocker } from "../../../../node/meta/api/moves-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { MAX_REPLICAS } from "../../../../node/meta/topology/assignment-codec.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, isRetired, placementOf } from "../../core/cluster-state.ts";
import { leaderNodeOf } from "../../core/slot-changes.ts";
import { isInSyncNow, isLed } from "../../core/status.ts";
import { groupSlots, nodeOf, replicaOn } from "../../core/together.ts";
import type { FailoverView } from "../../failover/core/failover.ts";
import { Takers } from "../../failover/core/hand-overs.ts";
import { isBeingReplaced } from "../../replacement/core/replacement-marks.ts";
import type { MoveView } from "./move-layout.ts";
import { addedTo, findChanging, findMoving, isSourceNeeded, slotsOf, stageOf } from "./move-marks.ts";
import { listNames } from "./plan-moves.ts";
import type { PlannedMove } from "./table-balance.ts";

/**
 * A move of fewer bytes than this uses only a fraction of one of the `maxConcurrentMoves`, so many small moves can run at once.
 * A small move spends most of its time waiting for topology updates, and not copying.
 */
const WHOLE_MOVE_BYTES = 64 * 1024 * 1024;
const LEAST_SHARE = 1 / 64;
/**
 * The most moves that one planning pass starts.
 * It matters for moves that only remove a replica: they copy nothing, so `maxConcurrentMoves` does not limit them.
 */
const MAX_STARTS = 4096;
/** How long peers may take to reach a node that has just become ready. DNS caches keep a pod's old address for up to 30 s. */
const LINKING_MS = 60_000;

function shareOf(bytes: number, slotCount: number): number {
  return Math.min(1, Math.max(bytes / WHOLE_MOVE_BYTES, slotCount * LEAST_SHARE));
}

export function chooseStarts(
  state: ClusterState,
  moves: readonly PlannedMove[],
  view: FailoverView & MoveView,
): PlannedMove[] {
  if (moves.length === 0) return [];
  const takers = new Takers(state, view).nodes;
  // A copy whose source or target is down does not count towards `maxConcurrentMoves`.
  const isCopying = (slot: SlotAssignment) =>
    stageOf(slot) === "copying" &&
    [nodeOf(slot, slot.move?.to), leaderNodeOf(slot)].every((node) => node && view.isUp(node));
  let room = placementOf(state.settings).maxConcurrentMoves;
  for (const group of groupSlots(
    state,
    findMoving(state).filter(({ slot }) => isCopying(slot)),
  )) {
    room -= shareOf(
      group.reduce((sum, { table, index }) => sum + (view.loadsOf(table)?.bytes[index] ?? 0), 0),
      group.length,
    );
  }
  const starts: PlannedMove[] = [];
  const seen = new Set<string>();
  for (const [place, move] of moves.entries()) {
    if (starts.length === MAX_STARTS || (room <= 0 && !move.isNeeded)) break;
    // A move with `isForTotals` evens out the nodes' total load, and assumes that all earlier moves of the plan happen.
    // So stop if one of those was skipped. Otherwise later plans could move this replica back and forth.
    if (move.isForTotals && starts.length < place) break;
    const share = move.to === undefined ? 0 : shareOf(move.bytes, move.slotCount);
    const key = `${move.table}/${move.slot}`;
    const isFirst = !seen.has(key);
    seen.add(key);
    if (!isFirst || (move.to !== undefined && (share > room || !takers.has(move.to)))) continue;
    if (!slotsOf(state, move).every(({ slot }) => mayBegin(slot, move, view))) continue;
    starts.push(move);
    room -= share;
  }
  return starts;
}

export function mayBegin(slot: SlotAssignment, { from, to }: PlannedMove, view: FailoverView): boolean {
  if (slot.move !== undefined || slot.successor !== undefined || !isLed(slot, view) || !replicaOn(slot, from))
    return false;
  if (slot.consensus !== undefined && slot.consensus !== "on") return false;
  if (to !== undefined) return slot.replicas.length < MAX_REPLICAS && !replicaOn(slot, to);
  if (isNeededInSet(slot, from)) return false;
  // A replica may be removed if at least one other replica is in sync.
  // Requiring all others to be in sync would deadlock. Unhealthy replicas are removed first, so with two of them, each would wait
  // for the other.
  return slot.replicas.some((replica) => replica.node !== from && isInSyncNow(slot, replica, view));
}

/** Whether the slot's in-sync set cannot spare the replica on `node`. */
function isNeededInSet(slot: SlotAssignment, node: NodeId): boolean {
  const replica = replicaOn(slot, node);
  return replica !== undefined && isSourceNeeded({ ...slot, move: { from: replica.id } });
}

/**
 * The messages for moves that wait for a node, keyed by the node's state.
 * A node that restarts with an empty disk is first `down`, then `retired` under its old id, and then briefly `unreached`.
 * That resolves by itself, so no message may claim that the user has to run a `pika` command.
 */
const WAITS = {
  down: (names: string) =>
    `moves wait for nodes that are down (${names}): start them again, with an empty disk if theirs is lost. ` +
    "Only a node that will never return needs `pika retire NODE --force`",
  retired: (names: string) => `moves wait until other nodes have taken over from the former ${names}`,
  unreached: (names: string) => `moves wait until the other nodes can reach ${names}: check DNS and the network`,
};

/** Whether the node has just become ready, so that its peers may not have found its address yet. */
function isLinking(node: NodeId, view: FailoverView): boolean {
  return view.isAlive(node) && view.nowMs - (view.reportOf(node)?.readySinceMs ?? 0) < LINKING_MS;
}

/**
 * Whether the cluster no longer expects the node back, because it is retired or is being replaced automatically.
 * Moves wait for such a node only until a timeout, so the user need not act.
 */
function isGivenUp(state: ClusterState, node: NodeId): boolean {
  const record = state.nodes.get(node);
  return record !== undefined && (isBeingReplaced(record) || isRetired(state, node));
}

/**
 * Returns blockers for the moves and new replicas that wait for an unavailable node. That node can be:
 * - the slot's leader,
 * - the holder of a replica that is not moving, or
 * - a node that has yet to save its lost writes.
 */
export function explainWaits(
  state: ClusterState,
  planned: readonly PlannedMove[],
  view: FailoverView & MoveView,
): Blocker[] {
  const blocking = new Set<NodeId | undefined>();
  const kept = new Set<NodeId | undefined>();
  const down = new Set<NodeId | undefined>(
    state.nodes.keys().filter((node) => !view.isUp(node) && !isLinking(node, view)),
  );
  const noteWait = (from: NodeId | undefined, needed: NodeId | undefined): void => {
    if (!down.has(needed)) return;
    blocking.add(needed);
    kept.add(from);
  };
  const unled = new Set<SlotAssignment>();
  const keptByUnled = new Set<NodeId | undefined>();
  const noteLeaderWait = (from: NodeId | undefined, slot: SlotAssignment): void => {
    noteWait(from, leaderNodeOf(slot));
    if (slot.leader >= 0) return;
    unled.add(slot);
    keptByUnled.add(from);
  };
  for (const move of planned) {
    const slots = state.assignments.get(move.table) ?? [];
    for (let i = move.slot; i < move.slot + move.slotCount; i++) {
      const slot = present(slots[i], "a slot");
      noteLeaderWait(move.from, slot);
      if (move.to === undefined && isNeededInSet(slot, move.from))
        for (const { node } of slot.replicas) if (node !== move.from) noteWait(move.from, node);
    }
  }
  for (const { slot } of findChanging(state)) {
    const from = nodeOf(slot, slot.move?.from);
    const isRemoving = from !== undefined && stageOf(slot) === "removing";
    const mayHaveTail = isRemoving && state.settings.leases?.bars[from] !== undefined;
    const staying = isRemoving ? slot.replicas.map(({ node }) => node).filter((node) => node !== from) : [];
    noteLeaderWait(from, slot);
    for (const { node } of addedTo(slot)) noteWait(undefined, node);
    const awaited = [...(mayHaveTail ? [from] : []), ...staying].filter((node) => !isGivenUp(state, node));
    for (const needed of [nodeOf(slot, slot.move?.to), ...awaited]) if (needed) noteWait(from, needed);
  }
  const namesOf = (nodes: typeof blocking) =>
    [...nodes].flatMap((node) => (node && state.nodes.get(node)?.node.name) ?? []).sort();
  const groups = Map.groupBy(blocking, (node) => {
    if (node === undefined || isRetired(state, node)) return "retired";
    return view.isAlive(node) ? "unreached" : "down";
  });
  const text = [...groups].map(([kind, nodes]) => WAITS[kind](listNames(namesOf(new Set(nodes))))).join("; ");
  const unledText = `moves wait for ${countOf(unled.size, "slot that has", "slots that have")} no leader: \`pika status\` says what these need`;
  return [
    ...(blocking.size === 0 ? [] : [{ reason: "NodeAway", text, nodes: namesOf(kept) }]),
    ...(unled.size === 0 ? [] : [{ reason: "NodeAway", text: unledText, nodes: namesOf(keptByUnled) }]),
  ];
}
