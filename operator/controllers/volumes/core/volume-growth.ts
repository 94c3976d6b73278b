/**
 * When a node's volume grows by itself, and to which size (`spec.nodes.storage.maxSize`). Pure.
 * Invariants: no step without the field, above its limit, or while the claim's last step has not reached the node.
 * A volume that has a node grows only on a fresh report. A claim never shrinks.
 */

import { assert } from "../../../../node/base/assert.ts";
import { formatBytes } from "../../../../node/base/text/format-bytes.ts";
import { formatSize } from "../../../../node/base/text/sizes.ts";
import type { NodeReply } from "../../../../node/meta/api/manager-api.ts";
import { CLUSTER_ID, COMPONENT_LABEL } from "../../../resources/child-names.ts";
import { toBytes } from "../../../resources/stateful-sets.ts";
import type { Claim, ClusterObservation } from "../../core/cluster-observation.ts";
import { claimNameOf, memberNamed } from "../../pods/core/node-places.ts";
import { findDiskNeed, hasOptions, measureDisk, NEED_SHARE, RELIEF_SHARE } from "./disk-need.ts";
import { GROWTH_REFUSED, LAST_GROWTH, type LastGrowth, lastGrowthOf, refusalOf } from "./growth-marks.ts";

const MIB = 1024 ** 2;
const GIB = 1024 ** 3;
const STEP_FACTOR = 1.5;
/** From this size on, a step ends at a whole GiB, as most providers' volumes do. */
const WHOLE_GIB_FROM = 4 * GIB;
/** A step goes straight to the limit if the one after it would be smaller than this. */
const LEAST_FACTOR = 1.1;
/** A file system has at least this share of its volume. One that is a step behind has two thirds. */
const FILE_SYSTEM_SHARE = 0.75;
/** A file system this many times larger than the claim is not the claim's own. */
const SHARED_FACTOR = 2;
export const EXPANSION_DEADLINE_MINUTES = 10;
const EXPANSION_DEADLINE_MS = EXPANSION_DEADLINE_MINUTES * 60_000;

export interface GrowthStep {
  readonly size: string;
  /** The merge patch of the claim. */
  readonly body: { readonly metadata: object; readonly spec: object };
  /** The message of its event. */
  readonly message: string;
}

export type GrowthBlocker =
  | { readonly reason: "ClaimNotManaged" | "MaxSizeReached" | "SharedFileSystem" | "ExpansionDelayed" }
  | { readonly reason: "ExpansionRefused"; readonly refusal: string };

/** The size after one step. */
function nextSizeBytes(bytes: number, maxBytes: number): number {
  const unit = bytes >= WHOLE_GIB_FROM ? GIB : MIB;
  const next = Math.ceil((bytes * STEP_FACTOR) / unit) * unit;
  return next * LEAST_FACTOR > maxBytes ? maxBytes : next;
}

/** What the operator knows of the claims beyond what they record, by their names. */
export interface ClaimFacts {
  /** The claims whose expansion the API server has refused in this reconcile. */
  readonly refused: ReadonlySet<string>;
  /** For how long neither the request nor the capacity has changed. */
  readonly unchangedMs: ReadonlyMap<string, number>;
}

/**
 * Whether a node that needs space gets it from its volume.
 * - `grows`: a step is in flight and on time, or would be taken if it were due.
 * - `pending`: an expansion is late, or a person has asked for it. It may still arrive.
 * - `unconfirmed`: an expansion is due and may be refused, but this reconcile has seen no refusal.
 * - `stuck`: the volume does not grow.
 */
export type GrowthOutlook = "grows" | "pending" | "unconfirmed" | "stuck";

export function judgeGrowth(observation: ClusterObservation, node: NodeReply, facts: ClaimFacts): GrowthOutlook {
  const { size, maxSize } = observation.spec.nodes.storage;
  const claim = findNodeClaim(observation, node.name);
  const blocker = findGrowthBlocker(observation, claim)?.reason;
  if (maxSize !== undefined && blocker === undefined) return "grows";
  if (claim?.status?.phase !== "Bound" || isInfeasible(claim)) return "stuck";
  const name = claimNameOf(node.name);
  if (isExpanding(claim, node)) {
    const hasStalled = (facts.unchangedMs.get(name) ?? 0) > EXPANSION_DEADLINE_MS;
    return hasStalled && isShort(node) ? "stuck" : "pending";
  }
  const isDue = blocker === "ExpansionRefused" || (blocker === "MaxSizeReached" && sizeOf(claim) < toBytes(size));
  return isDue && !facts.refused.has(name) ? "unconfirmed" : "stuck";
}

/** Undefined if the claim is missing or lacks the operator's labels. */
export function findNodeClaim({ claims }: ClusterObservation, nodeName: string): Claim | undefined {
  return claims.find((claim) => claim.metadata.name === claimNameOf(nodeName) && isNodeClaim(claim));
}

/** Why the claim cannot take another step, whether or not one is due. */
export function findGrowthBlocker(
  observation: ClusterObservation,
  claim: Claim | undefined,
): GrowthBlocker | undefined {
  // The operator does not change a claim that lacks its labels or the cluster's id, such as one that a person has restored.
  if (claim === undefined || claim.metadata.annotations?.[CLUSTER_ID] !== observation.live.status?.clusterID)
    return { reason: "ClaimNotManaged" };
  const node = nodeOf(observation, claim);
  if (isExpanding(claim, node)) return isOverdue(observation, claim) ? { reason: "ExpansionDelayed" } : undefined;
  if (isShared(claim, node)) return { reason: "SharedFileSystem" };
  if (sizeOf(claim) >= maxBytesOf(observation)) return { reason: "MaxSizeReached" };
  const refusal = refusalOf(claim);
  return refusal === undefined ? undefined : { reason: "ExpansionRefused", refusal };
}

/**
 * The step that is due. A refused one stays due for as long as its condition lasts, so that a remedy takes effect.
 * @param peers the claims of all nodes that the cluster has or is getting.
 */
export function findGrowthStep(
  observation: ClusterObservation,
  claim: Claim,
  peers: readonly Claim[],
): GrowthStep | undefined {
  const { manager, spec, nowMs } = observation;
  const [bytes, maxBytes, node] = [sizeOf(claim), maxBytesOf(observation), nodeOf(observation, claim)];
  if (bytes >= maxBytes || manager.kind === "Unavailable" || spec.suspend || claim.status?.phase !== "Bound")
    return undefined;
  if (isExpanding(claim, node) || isShared(claim, node) || (node && !hasOptions(manager, node))) return undefined;
  const share = refusalOf(claim) === undefined ? NEED_SHARE : RELIEF_SHARE;
  // A node that is being drained is about to lose its data, so it grows only when it is short of space.
  const need = node && (node.state !== "draining" || isShort(node)) ? findDiskNeed(node, share) : undefined;
  const peerBytes = Math.min(maxBytes, inheritedBytes(claim, peers, node));
  if (need === undefined && peerBytes <= bytes) return undefined;
  const leastBytes = Math.max(peerBytes, toBytes(spec.nodes.storage.size));
  const target = Math.min(maxBytes, Math.max(leastBytes, need ? nextSizeBytes(bytes, maxBytes) : 0));
  assert(target > bytes, "a step enlarges the claim");
  const [size, time] = [formatSize(target), new Date(nowMs).toISOString()];
  const fromBytes = (node && measureDisk(node)?.sizeBytes) ?? 0;
  const mark: LastGrowth = { size, fromBytes, time, firstTime: lastGrowthOf(claim)?.firstTime ?? time };
  const why = need?.text ?? `the other nodes' volumes have grown to ${formatBytes(peerBytes)}`;
  return {
    size,
    body: {
      metadata: { annotations: { [LAST_GROWTH]: JSON.stringify(mark), [GROWTH_REFUSED]: null } },
      spec: { resources: { requests: { storage: size } } },
    },
    message: `expanding the volume ${claim.metadata.name} from ${formatSize(bytes)} to ${size} (maxSize ${spec.nodes.storage.maxSize}): ${why}`,
  };
}

export function isNodeClaim({ metadata }: Claim): boolean {
  return metadata.labels?.[COMPONENT_LABEL] === "node";
}

export function nodeOf(observation: ClusterObservation, { metadata }: Claim): NodeReply | undefined {
  return memberNamed(observation, (metadata.name ?? "").replace(claimNameOf(""), ""));
}

/**
 * The size that a new node takes from the others, or 0. A claim is new if its node has not joined, or if it has never grown
 * and is younger than another claim's first step.
 */
function inheritedBytes(claim: Claim, peers: readonly Claim[], node: NodeReply | undefined): number {
  if (node !== undefined && (lastGrowthOf(claim) !== undefined || measureDisk(node) === undefined)) return 0;
  const createdMs = Date.parse(claim.metadata.creationTimestamp ?? "");
  const isOlder = (peer: Claim) => Date.parse(lastGrowthOf(peer)?.firstTime ?? "") <= createdMs;
  return Math.max(0, ...peers.filter((peer) => node === undefined || isOlder(peer)).map(requestOf));
}

/** Whether the claim's requested size has yet to reach the volume, or the node's file system. */
function isExpanding(claim: Claim, node: NodeReply | undefined): boolean {
  if (capacityOf(claim) < requestOf(claim)) return true;
  const reportedBytes = node && measureDisk(node)?.sizeBytes;
  if (reportedBytes === undefined) return false;
  return reportedBytes <= (pendingMarkOf(claim)?.fromBytes ?? 0) || reportedBytes < FILE_SYSTEM_SHARE * sizeOf(claim);
}

/** An expansion that a person asked for has no recorded time. It is overdue once the node is short of space. */
function isOverdue(observation: ClusterObservation, claim: Claim): boolean {
  if (isInfeasible(claim)) return true;
  const mark = pendingMarkOf(claim);
  if (mark === undefined) return isShort(nodeOf(observation, claim));
  // A time far ahead comes from a clock that was wrong, and must not hide the delay.
  return Math.abs(observation.nowMs - Date.parse(mark.time)) > EXPANSION_DEADLINE_MS;
}

/** Whether the provider has said that it cannot give the requested size. */
function isInfeasible({ status }: Claim): boolean {
  return status?.allocatedResourceStatuses?.storage?.endsWith("Infeasible") ?? false;
}

/** The mark of the last step, unless somebody has requested another size since. */
function pendingMarkOf(claim: Claim): LastGrowth | undefined {
  const mark = lastGrowthOf(claim);
  return mark && toBytes(mark.size) === requestOf(claim) ? mark : undefined;
}

function isShared(claim: Claim, node: NodeReply | undefined): boolean {
  return ((node && measureDisk(node)?.sizeBytes) ?? 0) > SHARED_FACTOR * sizeOf(claim);
}

export function isShort(node: NodeReply | undefined): boolean {
  return ["Low", "Full"].includes(node?.load?.disk?.state ?? "");
}

function maxBytesOf({ spec }: ClusterObservation): number {
  return toBytes(spec.nodes.storage.maxSize ?? "0");
}

/** A provider may give more than was requested. */
function sizeOf(claim: Claim): number {
  return Math.max(requestOf(claim), capacityOf(claim));
}

function requestOf({ spec }: Claim): number {
  return toBytes(spec?.resources?.requests?.storage ?? "0");
}

function capacityOf({ status }: Claim): number {
  return toBytes(status?.capacity?.storage ?? "0");
}
