/**
 * Drains and retires nodes (docs/formats/metadata.md, "Nodes that go"). Pure.
 *
 * Invariants
 * 1. A request applies only if the cluster is at the epoch that the caller expects.
 * 2. Requests are idempotent, so a caller can retry after a lost reply.
 * 3. Retirement is permanent.
 * 4. No request removes the last copy of a slot, or the majority of its voters, unless it confirms that a missing volume is lost.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { DrainRequest, RetireRequest } from "../../../../node/meta/api/node-steps-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import type { TopologyNode } from "../../../../node/meta/topology/topology.ts";
import {
  type ClusterState,
  findNode,
  type NodeRecord,
  type Observations,
  resumeMoves,
  withEntry,
} from "../../core/cluster-state.ts";
import type { SuccessorView } from "../../core/plan.ts";
import { leaderNodeOf, type PlacedSlot } from "../../core/slot-changes.ts";
import { confirmDeclaration } from "../../recovery/core/stale-declarations.ts";
import { isBeingReplaced } from "../../replacement/core/replacement-marks.ts";
import { suggestDamageRemedy } from "./damage-remedy.ts";
import { countByTable, findUnsafeSlots, holdingsOf, slotsNeedingVote, slotsWithoutSuccessor } from "./holdings.ts";
import { cancelMoves } from "./move-marks.ts";

export interface StepFault {
  readonly code:
    | "NotFound"
    | "EpochChanged"
    | "NodeRetired"
    | "NodeAlive"
    | "NotDraining"
    | "HoldsReplicas"
    | "MoveRefused";
  readonly message: string;
}

export type StepResult =
  { readonly ok: true; readonly state: ClusterState } | { readonly ok: false; readonly fault: StepFault };

/** The most tables that one message lists. */
const MAX_NAMED = 5;

export function refuse(code: StepFault["code"], message: string): StepResult {
  return { ok: false, fault: { code, message } };
}

function notFound(idOrName: string): StepResult {
  return refuse("NotFound", `there is no node ${idOrName} (use the id for a retired node)`);
}

export function epochFault(state: ClusterState, expectedEpoch: number): StepResult | undefined {
  if (state.epoch === expectedEpoch) return undefined;
  const message = `the cluster is at epoch ${state.epoch}, but the request expected ${expectedEpoch}: read the state again and retry`;
  return refuse("EpochChanged", message);
}

/**
 * Starts or cancels a drain. A draining node gets no new replicas, and the planner moves its replicas to other nodes.
 * The request overrides an automatic replacement that is already draining the node:
 * - A request to drain makes the caller the owner of that drain.
 * - A request to cancel ends that drain, and the replacement does not start it again.
 */
export function drainNode(state: ClusterState, idOrName: string, request: DrainRequest): StepResult {
  const record = findNode(state, idOrName);
  if (record === undefined) return notFound(idOrName);
  const { node } = record;
  if (node.state === "retired") return refuse("NodeRetired", `node ${node.name} (${node.id}) is permanently retired`);
  const wanted = request.isDraining ? "draining" : "active";
  const confirmed = confirmDeclaration(state, node.id);
  const isOverruling = isBeingReplaced(record);
  if (node.state === wanted && !isOverruling) return { ok: true, state: confirmed };
  const drainedBy = request.isDraining ? request.owner : undefined;
  const moving = request.isDraining ? resumeMoves(confirmed) : cancelMoves(confirmed, node.id);
  const decided: NodeRecord = isOverruling ? { ...record, isReplacementDeclined: true } : record;
  return epochFault(state, request.expectedEpoch) ?? change(moving, decided, { state: wanted, drainedBy });
}

/** Removes a node from the cluster permanently. If it comes back, it quarantines its data and joins as a new node. */
export function retireNode(
  state: ClusterState,
  idOrName: string,
  input: {
    readonly request: RetireRequest;
    readonly observed: SuccessorView;
    /** The view used to check that other nodes have a copy of the data. It is `observed`, with damaged nodes counted as down. */
    readonly copies?: Observations;
    /** Whether the slot's followers have every write that the node acknowledged as its leader. Defaults to false. */
    readonly isCovered?: (placed: PlacedSlot) => boolean;
    /** Whether the node may be alive. A newly elected manager assumes so until the node has had time to report. */
    readonly mayBeAlive: (node: NodeId) => boolean;
  },
): StepResult {
  const { request, observed, copies = observed, isCovered = () => false, mayBeAlive } = input;
  const record = findNode(state, idOrName);
  if (record === undefined) return notFound(idOrName);
  const { node } = record;
  if (node.state === "retired") return { ok: true, state };
  const moved = epochFault(state, request.expectedEpoch);
  if (moved) return moved;
  if (mayBeAlive(node.id)) {
    const message = `node ${node.name} is still running: stop it first, or it would rejoin at once`;
    return refuse("NodeAlive", message);
  }
  const retired = change(state, record, { state: "retired", drainedBy: record.drainedBy });
  // An empty node waits for this name. Without the adoption, its registration would have retired the member without any check.
  if (request.isForced && record.volume === "missing") return retired;
  const isDamaged = request.damage !== undefined;
  const fault = request.isForced ? lossFault(state, node, { copies, isCovered, isDamaged }) : drainFault(state, node);
  // Do not retire a damaged node whose slots would get no successor. Serving its readable data is better than having no leader.
  const stuck = fault === undefined && isDamaged ? stuckFault(state, node, observed) : undefined;
  if (stuck) return stuck;
  return fault ?? retired;
}

function drainFault(state: ClusterState, node: TopologyNode): StepResult | undefined {
  if (node.state !== "draining") {
    const message = `node ${node.name} is not draining: drain it first, or use force if it is permanently lost`;
    return refuse("NotDraining", message);
  }
  const held = holdingsOf(state, node.id);
  if (held.length === 0) return undefined;
  const tables = listTables(held.map(({ table, replicas }) => `${table}: ${countOf(replicas, "replica")}`));
  return refuse("HoldsReplicas", `node ${node.name} still holds replicas (${tables})`);
}

function lossFault(
  state: ClusterState,
  node: TopologyNode,
  known: {
    readonly copies: Observations;
    readonly isCovered: (placed: PlacedSlot) => boolean;
    readonly isDamaged: boolean;
  },
): StepResult | undefined {
  const { copies, isCovered, isDamaged } = known;
  const unsafe = findUnsafeSlots(state, node.id, copies).filter(
    (placed) => leaderNodeOf(placed.slot) !== node.id || !isCovered(placed),
  );
  if (unsafe.length === 0) return majorityFault(state, node, copies);
  const tables = listTables(
    countByTable(state, unsafe).map(({ table, slots }) => `${table}: ${countOf(slots, "slot")}`),
  );
  const remedy = isDamaged
    ? suggestDamageRemedy(state, { node, unsafe }, copies)
    : "bring it back, wait for its followers, or delete those tables";
  return refuse(
    "HoldsReplicas",
    `node ${node.name} holds replicas that are in sync nowhere else (${tables}): ${remedy}`,
  );
}

function majorityFault(state: ClusterState, node: TopologyNode, observed: Observations): StepResult | undefined {
  const needing = slotsNeedingVote(state, node.id, observed);
  if (needing.length === 0) return undefined;
  const tables = listTables(needing.map(({ table, slots }) => `${table}: ${countOf(slots, "slot")}`));
  const message =
    `without node ${node.name}, slots of consistent tables have no majority in sync (${tables}): ` +
    `bring nodes back and wait for them, or run \`pika failover ${node.name} --accept-data-loss\` first`;
  return refuse("HoldsReplicas", message);
}

function stuckFault(state: ClusterState, node: TopologyNode, observed: SuccessorView): StepResult | undefined {
  const stuck = slotsWithoutSuccessor(state, node.id, observed);
  if (stuck.length === 0) return undefined;
  const tables = listTables(stuck.map(({ table, slots }) => `${table}: ${countOf(slots, "slot")}`));
  const message = `no replica can take over the slots of node ${node.name} (${tables}) until the other nodes that hold them are back`;
  return refuse("HoldsReplicas", message);
}

/** Joins the first MAX_NAMED texts, and adds a count of the rest. */
function listTables(texts: readonly string[]): string {
  const more = texts.length - MAX_NAMED;
  return [...texts.slice(0, MAX_NAMED), ...(more > 0 ? [countOf(more, "more table")] : [])].join(", ");
}

function change(
  state: ClusterState,
  record: NodeRecord,
  to: { readonly state: TopologyNode["state"]; readonly drainedBy: string | undefined },
): StepResult {
  const next: NodeRecord = { ...record, node: { ...record.node, state: to.state }, drainedBy: to.drainedBy };
  return { ok: true, state: { ...state, nodes: withEntry(state.nodes, record.node.id, next) } };
}
