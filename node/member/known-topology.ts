/** The queries that a starting node makes of its topology. */

import type { HashKey } from "../base/bytes/hash.ts";
import type { NodeId, TableId } from "../meta/ids.ts";
import { MIN_FEATURE_LEVEL } from "../meta/protocol-version.ts";
import type { TopologySource } from "../meta/topology/source.ts";
import type { Topology } from "../meta/topology/topology.ts";

/** Resolves with the source's topology once it has one that `isWanted` accepts. */
export function topologyOf(
  source: TopologySource,
  isWanted: (topology: Topology) => boolean = () => true,
): Promise<Topology> {
  const { promise, resolve } = Promise.withResolvers<Topology>();
  const check = (): void => {
    const topology = source.current();
    if (topology === undefined || !isWanted(topology)) return;
    forget();
    resolve(topology);
  };
  const forget = source.onChange(check);
  check();
  return promise;
}

/** Whether this release can serve the topology. One of a lower level may lack leases, so a manager must migrate it first. */
export function isServable({ featureLevel }: Topology): boolean {
  return featureLevel >= MIN_FEATURE_LEVEL;
}

/**
 * Returns the feature level at which the node writes.
 * A member without a topology assumes the lowest level, because its cluster may be held there for a rollback.
 */
export function levelOf(topology: Topology | undefined): number {
  return topology?.featureLevel ?? MIN_FEATURE_LEVEL;
}

/** Returns the hash key made from the table's `hashSeed`, or undefined if the table is unknown. */
export function hashKeyOf(topology: Topology | undefined, table: TableId): HashKey | undefined {
  const seed = topology?.tables.get(table)?.hashSeed;
  if (seed === undefined) return undefined;
  return { k0: Number.parseInt(seed.slice(0, 8), 16) | 0, k1: Number.parseInt(seed.slice(8), 16) | 0 };
}

/** Whether some slot has no replica but the one on this node. Replicas that are still being copied do not count. */
export function holdsOnlyReplica(topology: Topology | undefined, self: NodeId): boolean {
  return [...(topology?.assignments.values() ?? [])].some((slots) =>
    slots.some(
      ({ replicas }) =>
        replicas.some(({ node }) => node === self) &&
        replicas.every(({ node, isLearner }) => node === self || isLearner),
    ),
  );
}

/**
 * Whether a recovered replica must learn its role before it replays its log.
 * The slot's other replicas may have discarded the last entries of that log.
 */
export function awaitsRole(topology: Topology | undefined, table: TableId, slot: number): boolean {
  const assignment = topology?.assignments.get(table)?.[slot];
  return assignment !== undefined && (assignment.replicas.length > 1 || assignment.consensus !== undefined);
}
