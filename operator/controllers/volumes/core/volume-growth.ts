/**
 * Decides when a node's volume is expanded automatically, and to which size (`spec.nodes.storage.maxSize`). Pure.
 * Invariants:
 * - A volume is expanded only if `maxSize` is set, and never beyond it.
 * - An expansion starts only after the node has seen the previous one.
 * - If a node uses the volume, an expansion needs a fresh report from that node.
 * - A claim never shrinks.
 */

import { assert } from "../../../../node/base/assert.ts";
import { formatBytes } from "../../../../node/base/text/format-bytes.ts";
import { formatSize } from "../../../../node/base/text/sizes.ts";
import type { NodeReply } from "../../../../node/meta/api/manager-api.ts";
import { CLUSTER_ID, COMPONENT_LABEL } from "../../../resources/child-names.ts";
import { toBytes } from "../../../resources/stateful-sets.ts";
import type { Claim, ClusterObservation } from "../../core/cluster-observation.ts";
import { claimNameOf, memberNamed } from "../../pods/core/node-places.ts";
import {
  type DiskNeed,
  findDiskNeed,
  hasOptions,
  measureDisk,
  measureOwnData,
  NEED_SHARE,
  RELIEF_SHARE,
} from "./disk-need.ts";
import { GROWTH_REFUSED, LAST_GROWTH, type LastGrowth, lastGrowthOf, refusalOf } from "./growth-marks.ts";

const MIB = 1024 ** 2;
const GIB = 1024 ** 3;
const STEP_FACTOR = 1.5;
/** From this size on, a new size is rounded up to whole GiB, the unit of most providers' volumes. */
const WHOLE_GIB_FROM = 4 * GIB;
/** Avoids a tiny last expansion. If the next size times this factor exceeds `maxSize`, the volume grows straight to `maxSize`. */
const LEAST_FACTOR = 1.1;
/**
 * A file system counts as resized once its size is at least this share of its volume's size.
 * An expansion grows the volume by half, so the share is about 0.67 before the resize and close to 1 after it.
 */
const FILE_SYSTEM_SHARE = 0.75;
/**
 * If a node's file system is larger than its claim by more than this factor,
 * the operator assumes that other volumes share that file system.
 */
const SHARED_FACTOR = 2;
export const EXPANSION_DEADLINE_MINUTES = 10;
const EXPANSION_DEADLINE_MS = EXPANSION_DEADLINE_MINUTES * 60_000;

export interface GrowthStep {
  readonly size: string;
  /** The merge patch of the claim. */
  readonly body: { readonly metadata: object; readonly spec: object };
  /** The message of the `VolumeGrown` event. */
  readonly message: string;
}

export type GrowthBlocker =
  | { readonly reason: "ClaimNotManaged" | "MaxSizeReached" | "SharedFileSystem" | "ExpansionDelayed" }
  | { readonly reason: "ExpansionRefused"; readonly refusal: string };

/** The volume's size after one automatic expansion. */
function nextSizeBytes(bytes: number, maxBytes: number): number {
  const unit = bytes >= WHOLE_GIB_FROM ? GIB : MIB;
  const next = Math.ceil((bytes * STEP_FACTOR) / unit) * unit;
  return next * LEAST_FACTOR > maxBytes ? maxBytes : next;
}

/** What the operator remembers about the expansion of PersistentVolumeClaims. Both fields identify claims by name. */
export interface ClaimFacts {
  /** The claims whose expansion the API server has refused in this reconcile. */
  readonly refused: ReadonlySet<string>;
  /** For each claim, how long its requested size and its capacity have been unchanged. */
  readonly unchangedMs: ReadonlyMap<string, number>;
}

/**
 * Whether a node that needs disk space will get it from an expansion of its volume.
 * - `grows`: yes. An automatic expansion is in flight and on time, or will start when it is due.
 * - `pending`: perhaps. An expansion is in flight, but it is late or was requested manually.
 * - `unconfirmed`: not known yet. An expansion is due, and a later reconcile will see whether the API server refuses it.
 * - `stuck`: no.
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

/** Returns the node's data claim, or undefined if the claim is missing or lacks the operator's labels. */
export function findNodeClaim({ claims }: ClusterObservation, nodeName: string): Claim | undefined {
  return claims.find((claim) => claim.metadata.name === claimNameOf(nodeName) && isNodeClaim(claim));
}

/**
 * Returns the node's disk usage if the node needs more space, and otherwise undefined.
 * If the volume shares its file system with other data, only the node's own data count. Once free space is low, all data count.
 */
export function findVolumeNeed(
  observation: ClusterObservation,
  node: NodeReply,
  share: number = NEED_SHARE,
): DiskNeed | undefined {
  const claim = findNodeClaim(observation, node.name);
  const ignoresOthers = claim !== undefined && isShared(claim, node) && !isShort(node);
  return findDiskNeed(node, share, ignoresOthers ? measureOwnData(node) : measureDisk(node));
}

/** Returns the reason why the claim cannot be expanded again, whether or not an expansion is due. */
export function findGrowthBlocker(
  observation: ClusterObservation,
  claim: Claim | undefined,
): GrowthBlocker | undefined {
  // Never change a claim that lacks the operator's labels or the cluster's id, such as a manually restored claim.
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
 * The automatic expansion that is due for a claim. A refused expansion stays due while the space is needed, so it succeeds once
 * the cause is fixed.
 * @param peers the claims of all current and planned nodes.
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
  // A draining node's data are about to move away, so expand its volume only if it is already short of space.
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
 * Returns the size to which a new claim must grow to match the other nodes' claims. Returns 0 if the claim is not new.
 * A claim counts as new in two cases:
 * - Its node has not joined yet.
 * - It was created after another claim had been expanded, and has never been expanded itself.
 */
function inheritedBytes(claim: Claim, peers: readonly Claim[], node: NodeReply | undefined): number {
  if (node !== undefined && (lastGrowthOf(claim) !== undefined || measureDisk(node) === undefined)) return 0;
  const createdMs = Date.parse(claim.metadata.creationTimestamp ?? "");
  const isOlder = (peer: Claim) => Date.parse(lastGrowthOf(peer)?.firstTime ?? "") <= createdMs;
  return Math.max(0, ...peers.filter((peer) => node === undefined || isOlder(peer)).map(requestOf));
}

/** Whether an expansion is in progress: the volume or its file system has not grown to the claim's requested size yet. */
function isExpanding(claim: Claim, node: NodeReply | undefined): boolean {
  if (capacityOf(claim) < requestOf(claim)) return true;
  const reportedBytes = node && measureDisk(node)?.sizeBytes;
  if (reportedBytes === undefined) return false;
  return reportedBytes <= (pendingMarkOf(claim)?.fromBytes ?? 0) || reportedBytes < FILE_SYSTEM_SHARE * sizeOf(claim);
}

/**
 * Whether the claim's expansion has failed or takes too long. An automatic expansion may take `EXPANSION_DEADLINE_MS`.
 * The start time of a manual expansion is unknown, so it counts as overdue once the node is low on disk space.
 */
function isOverdue(observation: ClusterObservation, claim: Claim): boolean {
  if (isInfeasible(claim)) return true;
  const mark = pendingMarkOf(claim);
  if (mark === undefined) return isShort(nodeOf(observation, claim));
  // Use the absolute difference. A start time far in the future comes from a wrong clock,
  // and must not keep the expansion from becoming overdue.
  return Math.abs(observation.nowMs - Date.parse(mark.time)) > EXPANSION_DEADLINE_MS;
}

/** Whether the provider has said that it cannot give the requested size. */
function isInfeasible({ status }: Claim): boolean {
  return status?.allocatedResourceStatuses?.storage?.endsWith("Infeasible") ?? false;
}

/**
 * Returns the annotation that records the claim's last automatic expansion.
 * Returns undefined if there is none, or if the claim has since been changed to request another size.
 */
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

/** The larger of the claim's request and capacity, since a provider may allocate more than was requested. */
function sizeOf(claim: Claim): number {
  return Math.max(requestOf(claim), capacityOf(claim));
}

function requestOf({ spec }: Claim): number {
  return toBytes(spec?.resources?.requests?.storage ?? "0");
}

function capacityOf({ status }: Claim): number {
  return toBytes(status?.capacity?.storage ?? "0");
}
