/** Which replicas are learners, and how they are filled. Pure. */

import type { ReplicaId, TableId } from "../../meta/ids.ts";
import type { Topology } from "../../meta/topology/topology.ts";

const MIB = 1024 * 1024;
/** Up to these sizes a log is replayed in less time than the flush and the syncs of a snapshot take. */
const REPLAYED_ENTRIES = 1000;
const REPLAYED_BYTES = 256 * 1024;

/**
 * Whether an empty learner gets a snapshot although the log has every entry. Executing the whole history again takes
 * many times the CPU of copying the pages that it made.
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
