/**
 * Handles a node's registration (docs/formats/metadata.md, "Identity"). Pure.
 * The node is either known, new, new under the name of a known node, or retired.
 *
 * The result of `raiseTerms` must be committed before that of `recordStart`, in case the manager dies between the two.
 * The node then registers again, and raising the terms twice is harmless.
 * In the opposite order, the retry would find the start already recorded, and the terms would never be raised.
 */

import { hostPort } from "../../../node/base/network/host-port.ts";
import { isSameData } from "../../../node/base/plain-data.ts";
import { THIS_RELEASE } from "../../../node/base/transitions.ts";
import type { RegisterRequest, UsedTerm } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, ReplicaId } from "../../../node/meta/ids.ts";
import { MIN_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { MAX_NODES } from "../../../node/meta/schemas.ts";
import type { SlotAssignment, TopologyNode } from "../../../node/meta/topology/topology.ts";
import { TERM_LEAP } from "../consensus/core/majorities.ts";
import { isBeingReplaced } from "../replacement/core/replacement-marks.ts";
import { lacksVolume } from "./adopted-nodes.ts";
import { type ClusterState, type NodeRecord, withEntry } from "./cluster-state.ts";

export type RegistrationVerdict =
  | { readonly kind: "accepted" }
  /** The node with this id has been retired from the cluster. */
  | { readonly kind: "retired" }
  | {
      readonly kind: "refused";
      readonly code: "NameInUse" | "NotSupported" | "ProtocolVersion";
      readonly message: string;
      /** The member of an adopted cluster whose volume this node should have had. */
      readonly missing?: NodeId;
    };

/** Decides whether a registering node may join or rejoin the cluster, and returns the verdict. */
export function judgeRegistration(
  state: ClusterState,
  request: RegisterRequest,
  isAlive: (node: NodeId) => boolean,
): RegistrationVerdict {
  const known = state.nodes.get(request.nodeId);
  if (known?.node.state === "retired") return { kind: "retired" };
  const { featureLevel } = state.settings;
  if (request.maxFeatureLevel < featureLevel) {
    const remedy =
      request.maxFeatureLevel < MIN_FEATURE_LEVEL
        ? `start it with version ${THIS_RELEASE.version}, which opens its data`
        : "run the version that the other nodes have";
    const message =
      `the cluster is at feature level ${featureLevel}, and this node's program (version ${request.programVersion}) knows ` +
      `${request.maxFeatureLevel} at most: ${remedy}`;
    return { kind: "refused", code: "ProtocolVersion", message };
  }
  if (
    known !== undefined &&
    known.startId !== request.startId &&
    hasMoved(known.node, request) &&
    isAlive(known.node.id)
  ) {
    const message =
      `the node with id ${request.nodeId} is alive at ${hostPort(known.node.host, known.node.peerPort)} and this one, at ` +
      `${hostPort(request.host, request.peerPort)}, has the same: its data directory is a copy; stop one of them, or give this ` +
      "one an empty directory";
    return { kind: "refused", code: "NameInUse", message };
  }
  const namesake = findNamesake(state, request);
  if (namesake !== undefined && isAlive(namesake.id)) {
    const message =
      `a node named ${request.name} (id ${namesake.id}, at ${hostPort(namesake.host, namesake.peerPort)}) is alive; ` +
      `this one has id ${request.nodeId}: stop the other one, or give this one another name`;
    return { kind: "refused", code: "NameInUse", message };
  }
  if (namesake !== undefined && lacksVolume(state, namesake.id, request)) {
    const message =
      `this node is empty, and the adopted cluster has data on the earlier volume of ${request.name}: attach that volume, or ` +
      `confirm that it is lost with \`pika retire ${namesake.id} --force\``;
    return { kind: "refused", code: "NameInUse", message, missing: namesake.id };
  }
  if (known === undefined && namesake === undefined && countMembers(state) >= MAX_NODES) {
    return { kind: "refused", code: "NotSupported", message: `a cluster has at most ${MAX_NODES} nodes` };
  }
  return { kind: "accepted" };
}

function countMembers(state: ClusterState): number {
  let count = 0;
  for (const { node } of state.nodes.values()) if (node.state !== "retired") count++;
  return count;
}

/**
 * Whether the node registers from a new address. If so, the caller could be a second process with a copy of the node's data.
 * The same address proves a restart, because two processes cannot share an address.
 */
function hasMoved(node: TopologyNode, request: RegisterRequest): boolean {
  return node.host !== request.host || node.peerPort !== request.peerPort;
}

/** Finds a member that has the same name as the registering node, but a different id. */
function findNamesake(state: ClusterState, request: RegisterRequest): TopologyNode | undefined {
  for (const { node } of state.nodes.values()) {
    if (node.name === request.name && node.id !== request.nodeId && node.state !== "retired") return node;
  }
  return undefined;
}

/**
 * Gives a new term to every slot that the registering node leads, because a restarted node must not lead in its old term.
 * The term leaps if its volume was restored, so that a replica saves any entries that it must cut (node/shard/replica/lost-tail.ts).
 * Returns the same state if this process of the node has registered before.
 */
export function raiseTerms(state: ClusterState, request: RegisterRequest): ClusterState {
  if (state.nodes.get(request.nodeId)?.startId === request.startId) return state;
  const reported = new Map<ReplicaId, number>(request.replicas.map(([id, term]) => [id, term]));
  const step = request.isRestored ? TERM_LEAP : 1;
  const assignments = new Map(state.assignments);
  for (const [table, slots] of state.assignments) {
    if (slots.some((slot) => leadsSlot(slot, request.nodeId))) {
      assignments.set(
        table,
        slots.map((slot) => (leadsSlot(slot, request.nodeId) ? withNewTerm(slot, reported, step) : slot)),
      );
    }
  }
  return { ...state, assignments };
}

/**
 * Raises the term of the slots in `usedTerms`. `node` was told to lead them in a term that was already used, and a term must
 * never be used twice.
 * A slot is skipped if its term has changed since the node's report.
 */
export function replaceUsedTerms(state: ClusterState, node: NodeId, usedTerms: readonly UsedTerm[]): ClusterState {
  const given = new Map<ReplicaId, number>(usedTerms.map(([id, term]) => [id, term]));
  const seen = new Map<ReplicaId, number>(usedTerms.map(([id, , highest]) => [id, highest]));
  const isUsed = (slot: SlotAssignment) => {
    const leader = slot.replicas[slot.leader];
    return leader !== undefined && leadsSlot(slot, node) && given.get(leader.id) === slot.term;
  };
  let { assignments } = state;
  for (const [table, slots] of state.assignments) {
    if (!slots.some(isUsed)) continue;
    const raised = slots.map((slot) => (isUsed(slot) ? withNewTerm(slot, seen) : slot));
    assignments = withEntry(assignments, table, raised);
  }
  return assignments === state.assignments ? state : { ...state, assignments };
}

/**
 * Whether the manager has assigned the slot to this node as its leader.
 * False for consistent tables, whose leaders and terms come from elections.
 */
function leadsSlot(slot: SlotAssignment, node: NodeId): boolean {
  return slot.consensus === undefined && slot.replicas[slot.leader]?.node === node;
}

/**
 * Raises the slot's term above both the stored term and the term that its leader reported.
 * The leader may have raised its own term while the managers were down.
 */
function withNewTerm(slot: SlotAssignment, reported: ReadonlyMap<ReplicaId, number>, step = 1): SlotAssignment {
  const leader = slot.replicas[slot.leader];
  return { ...slot, term: Math.max(slot.term, leader ? (reported.get(leader.id) ?? 0) : 0) + step };
}

/**
 * Stores the record of a registering node. A member with the same name but another id is retired, because this node replaces it.
 * If that member was being drained, the new node normally inherits the drain.
 */
export function recordStart(state: ClusterState, request: RegisterRequest): ClusterState {
  const known = state.nodes.get(request.nodeId);
  const namesake = findNamesake(state, request);
  const replaced = namesake && state.nodes.get(namesake.id);
  // A node that returns with an empty disk has a new id. It inherits the drain of its old id, so that its removal continues.
  // A drain that an automatic replacement started is not inherited, because the node is back.
  const drained = known ?? (replaced && !isBeingReplaced(replaced) ? replaced : undefined);
  const node: TopologyNode = {
    id: request.nodeId,
    name: request.name,
    host: request.host,
    peerPort: request.peerPort,
    httpPort: request.httpPort,
    announceHost: request.announceHost,
    announcePort: request.announcePort,
    zone: request.zone,
    state: drained?.node.state ?? "active",
  };
  const record: NodeRecord = {
    node: known !== undefined && isSameData(known.node, node) ? known.node : node,
    startId: request.startId,
    programVersion: request.programVersion,
    maxFeatureLevel: request.maxFeatureLevel,
    ...(known?.machine !== undefined && { machine: known.machine }),
    drainedBy: drained?.drainedBy,
    ...(known?.isReplacementDeclined && { isReplacementDeclined: true }),
    isRelieved: known?.startId === request.startId ? known.isRelieved : undefined,
  };
  let nodes = state.nodes;
  if (namesake && replaced) {
    nodes = withEntry(nodes, namesake.id, { ...replaced, node: { ...namesake, state: "retired" } });
  }
  if (known === undefined || !isSameData(known, record)) nodes = withEntry(nodes, request.nodeId, record);
  return nodes === state.nodes ? state : { ...state, nodes };
}
