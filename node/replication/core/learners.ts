/** What a topology says of learners. Pure. */

import type { ReplicaId, TableId } from "../../meta/ids.ts";
import type { Topology } from "../../meta/topology.ts";

const MIB = 1024 * 1024;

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
