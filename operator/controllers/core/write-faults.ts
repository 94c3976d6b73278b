/** Conditions for slots that have a leader and still refuse writes: a full or failing disk, or a leader that a node cannot reach. Pure. */

import type { NodeReply, TableReply } from "../../../node/meta/manager-api.ts";
import { DISK_REASONS, findDiskFaults } from "../../api/v1alpha1/disk-faults.ts";
import type { Condition } from "../../kube/core/status-change.ts";
import { BLOCKED_RETRY_MS } from "./balance.ts";
import type { ClusterObservation, LiveCluster } from "./cluster-observation.ts";
import { makeCondition } from "./conditions.ts";
import { retry, type Unfinished } from "./task.ts";

export const DISK_SPACE_LOW = "DiskSpaceLow";

/** Reasons of `Ready` that mean that clients get errors now. */
export const WRITE_FAULT_REASONS: ReadonlySet<string> = new Set([
  "DiskFull",
  "DiskWriteFailed",
  "DataDamaged",
  "PeerUnreachable",
]);

function previousOf(cluster: LiveCluster | undefined): Condition | undefined {
  return cluster?.status?.conditions?.find(({ type }) => type === DISK_SPACE_LOW);
}

/** Why the cluster refuses writes, if it does. */
export function findWriteFault({ live, manager }: ClusterObservation): Unfinished | undefined {
  if (manager.kind === "Away") return undefined;
  const disk = findDiskFaults(manager.nodes, previousOf(live)?.reason).find(({ refusesWrites }) => refusesWrites);
  if (disk) return retry(disk.reason, disk.message, BLOCKED_RETRY_MS);
  const [other] = manager.status.writeFaults?.filter(({ reason }) => !DISK_REASONS.some((one) => one === reason)) ?? [];
  return other && retry(other.reason, other.text, BLOCKED_RETRY_MS);
}

/** The same for one table: only the disks of the nodes that lead its slots count. */
export function findTableWriteFault(
  { id }: TableReply,
  nodes: readonly NodeReply[],
  cluster: LiveCluster | undefined,
): Unfinished | undefined {
  const leaders = nodes.filter(({ load }) => load?.tables?.some(([table]) => table === id));
  const disk = findDiskFaults(leaders, previousOf(cluster)?.reason).find(({ refusesWrites }) => refusesWrites);
  return disk && retry(disk.reason, disk.message, BLOCKED_RETRY_MS);
}

/** `DiskSpaceLow`, present only while it is true. It stays while no manager answers, and while a node that it names restarts. */
export function judgeDiskSpace({ live, spec, manager }: ClusterObservation): Condition[] {
  const previous = previousOf(live);
  if (manager.kind === "Away") return previous && !spec.suspend ? [previous] : [];
  const named = new Set(previous?.message.split(/[\s,:.]+/));
  const isUnknown = ({ name, state, isAlive, isReady }: NodeReply): boolean =>
    named.has(name) && state !== "retired" && !(isAlive && isReady);
  const faults = findDiskFaults(manager.nodes, previous?.reason).filter(({ reason }) => reason !== "DiskWriteFailed");
  const [worst] = faults;
  const isWorse = worst?.reason === "DiskFull" && previous?.reason !== "DiskFull";
  if (previous && !isWorse && manager.nodes.some(isUnknown)) return [previous];
  if (!worst) return [];
  const message = faults.map((fault) => fault.message).join("\n");
  return [makeCondition(DISK_SPACE_LOW, true, { reason: worst.reason, message })];
}
