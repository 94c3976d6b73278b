/**
 * Replaces nodes that stay down by draining them, and cancels such drains (docs/decisions/0063-capacity-and-replacement.md#replacing-nodes). Pure.
 *
 * Invariants
 * 1. A drain starts only if other nodes lead all the node's slots, and no node on another machine is missing.
 * 2. The manager cancels only the drains that it has started.
 * 3. If a user overrides such a drain, the manager leaves the node alone until it has served again.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { Blocker } from "../../../../node/meta/api/moves-api.ts";
import { REPLACEMENT_OWNER } from "../../../../node/meta/api/replacement-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { votersOf } from "../../../../node/meta/topology/voters.ts";
import type { Explanation } from "../../../diagnosis/finding.ts";
import { joinNames, nameTables } from "../../../diagnosis/wording.ts";
import { type ClusterState, type NodeRecord, withEntry } from "../../core/cluster-state.ts";
import { isFullCopy, usesSet } from "../../core/set-standing.ts";
import { findSlots, leaderNodeOf, type PlacedSlot } from "../../core/slot-changes.ts";
import { isLed } from "../../core/status.ts";
import { nodeOf, replicaOn } from "../../core/together.ts";
import type { FailoverView } from "../../failover/core/failover.ts";
import { countByTable, slotsNeedingVote } from "../../moves/core/holdings.ts";
import { cancelMoves, stageOf } from "../../moves/core/move-marks.ts";
import { isServing, type Outage } from "./outage.ts";
import { isBeingReplaced, replaceAfterSecondsOf } from "./replacement-marks.ts";

export interface ReplacementView extends FailoverView {
  readonly outage: Outage;
  /** How long the node has been down, excluding the periods in which nodes on other machines were down too. */
  aloneMsOf(node: NodeId): number;
}

/** The move blockers that can be fixed only by a new node or a new volume. */
const LACKS_OF_TARGET: ReadonlySet<string> = new Set(["TooFewNodes", "NoRoom"]);

export function planReplacements(before: ClusterState, view: ReplacementView): ClusterState {
  const seconds = replaceAfterSecondsOf(before);
  let state = before;
  for (const [id, record] of before.nodes) {
    if (seconds === undefined || isServing(id, view)) state = endReplacement(state, record);
    else if (isDue(record, seconds, view) && findBlocker(state, record, view) === undefined) {
      const node = { ...record.node, state: "draining" } as const;
      state = { ...state, nodes: withEntry(state.nodes, id, { ...record, node, drainedBy: REPLACEMENT_OWNER }) };
    }
  }
  return state;
}

function isDue({ node }: NodeRecord, seconds: number, view: ReplacementView): boolean {
  return node.state === "active" && view.outage.down.has(node.id) && view.aloneMsOf(node.id) >= seconds * 1000;
}

function endReplacement(state: ClusterState, record: NodeRecord): ClusterState {
  const { isReplacementDeclined, ...rest } = record;
  const { id } = record.node;
  if (!isBeingReplaced(record))
    return isReplacementDeclined ? { ...state, nodes: withEntry(state.nodes, id, rest) } : state;
  const active: NodeRecord = { ...rest, node: { ...record.node, state: "active" }, drainedBy: undefined };
  return { ...cancelMoves(state, id), nodes: withEntry(state.nodes, id, active) };
}

/** Returns the reason why the replacement of a node that is down may not start now, or undefined if it may. */
export function findBlocker(state: ClusterState, record: NodeRecord, view: ReplacementView): Explanation | undefined {
  const { id, name } = record.node;
  if (record.isReplacementDeclined) {
    return { text: "a person cancelled its replacement", remedy: `bring it back, or run \`pika drain ${name}\`` };
  }
  if (view.outage.isWide) {
    const others = view.outage.needed.filter(({ node }) => node.id !== id).map(({ node }) => node.name);
    return {
      text: `${joinNames(others)} ${others.length === 1 ? "is" : "are"} missing too, which may be an outage of a zone or of the network`,
      remedy: `bring the nodes back, or run \`pika drain ${name}\` if it is lost`,
    };
  }
  const unled = findUnled(state, id, view);
  if (unled.length > 0) {
    const tables = nameTables(countByTable(state, unled).map(({ table }) => table));
    return {
      text: `no other node leads ${countOf(unled.length, "slot")} of ${tables}`,
      remedy: "bring it back, or follow the findings about these slots",
    };
  }
  const { wish, stale } = state.settings.moves ?? {};
  if (wish !== "cancel" && stale === undefined) return undefined;
  const text = wish === "cancel" ? "moves are cancelled" : "the metadata was restored from a backup";
  return { text, remedy: "`pika rebalance` allows moves again" };
}

/** Returns the slots that have a replica on the node and have no serving leader. */
function findUnled(state: ClusterState, node: NodeId, view: FailoverView): PlacedSlot[] {
  return findSlots(state, (slot) => {
    if (replicaOn(slot, node) === undefined) return false;
    const leader = leaderNodeOf(slot);
    return leader === undefined || leader === node || !isServing(leader, view) || !isLed(slot, view);
  });
}

/**
 * Whether the disk of a down node may be discarded during the node's automatic replacement.
 * Other nodes must have all its data, and every replica that can be recreated elsewhere must have been copied.
 * Replicas for which there is no spare node are not waited for. They are rebuilt later on the node's new disk.
 */
export function isDiskDispensable(
  state: ClusterState,
  record: NodeRecord,
  view: ReplacementView & { readonly obstacles: readonly Blocker[] },
): boolean {
  const { id, name } = record.node;
  if (!isBeingReplaced(record) || view.isAlive(id) || !view.outage.down.has(id) || view.outage.isWide) return false;
  if (findUnled(state, id, view).length > 0 || slotsNeedingVote(state, id, view).length > 0) return false;
  // A new leader has its predecessor dropped only after syncing the log that it inherited. Until then, this disk may be needed.
  if (findSlots(state, (slot) => usesSet(slot) && replicaOn(slot, id)?.isSetMember === true).length > 0) return false;
  const open = findSlots(state, (slot) => replicaOn(slot, id) !== undefined).filter(({ table, slot }) => {
    const counted = slot.consensus === undefined ? slot.replicas : votersOf(slot);
    const others = counted.filter((replica) => replica.node !== id && isFullCopy(slot, replica, view));
    return others.length < (state.tables.get(table)?.table.replicas ?? 1);
  });
  const isCopying = ({ slot }: PlacedSlot) => nodeOf(slot, slot.move?.from) === id && stageOf(slot) === "copying";
  const lacksTarget = view.obstacles.some(({ reason, nodes }) => LACKS_OF_TARGET.has(reason) && nodes.includes(name));
  return open.length === 0 || (lacksTarget && !open.some(isCopying));
}
