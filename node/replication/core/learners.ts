/** Which replicas are learners, and how they are filled. Pure. */

import type { ReplicaId, TableId } from "../../meta/ids.ts";
import type { Topology } from "../../meta/topology/topology.ts";

const MIB = 1024 * 1024;
/**
 * A learner gets a slot from the log if the slot has at most this many entries and bytes.
 * Replaying so little is faster than the flush and the disk syncs that a snapshot needs.
 */
const REPLAYED_ENTRIES = 1000;
const REPLAYED_BYTES = 256 * 1024;

/**
 * Whether to send an empty learner a snapshot, even though the leader's log still has every entry.
 * Except in a tiny slot, replaying all commands takes many times more CPU than copying the resulting data.
 */
export function isSnapshotCheaper(slot: { readonly entryCount: number; readonly sizeBytes: number }): boolean {
  return slot.entryCount > REPLAYED_ENTRIES || slot.sizeBytes > REPLAYED_BYTES;
}

export function isLearnerIn(
  topology: Topology | undefined,
  { table, slot, replica }: { readonly table: TableId; readonly slot: number; readonly replica: ReplicaId },
): boolean {
  const replicas = topology?.assignments.get(table)?.[slot]?.replicas;
  return replicas?.find(({ id }) => id === replica)?.isLearner === true;
}

/** Bytes a second that one node may send to learners. The nodes that lead slots with learners share the limit evenly. */
export function shareOfBandwidth(topology: Topology | undefined): number {
  if (topology?.copyLimits === undefined) return Number.POSITIVE_INFINITY;
  const sources = new Set<string>();
  for (const slots of topology.assignments.values()) {
    for (const { replicas, leader } of slots) {
      const source = replicas[leader];
      if (source !== undefined && replicas.some((one) => one.isLearner && one !== source)) sources.add(source.node);
    }
  }
  return (topology.copyLimits.bandwidthMiBps * MIB) / Math.max(1, sources.size);
}
