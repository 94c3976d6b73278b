/** The limits of a table. Size and commands are limited for the whole cluster, and connections at each node. Pure. */

/** Redis's names for `maxmemory-policy`. */
export const EVICTION_POLICIES = [
  "noeviction",
  "allkeys-lru",
  "allkeys-lfu",
  "allkeys-random",
  "volatile-lru",
  "volatile-lfu",
  "volatile-random",
  "volatile-ttl",
] as const;

export type EvictionPolicy = (typeof EVICTION_POLICIES)[number];

export interface TableQuota {
  /**
   * The limit on the uncompressed size of the table's keys and values, counting one replica of each slot.
   * If absent, there is no limit.
   */
  readonly maxBytes?: number | undefined;
  /** The limit on the table's commands per second, summed over all clients and nodes. If absent, there is no limit. */
  readonly maxOpsPerSecond?: number | undefined;
  /** Which keys are evicted when the table reaches `maxBytes`. The default is `noeviction`. */
  readonly evictionPolicy?: EvictionPolicy | undefined;
  /** The limit on the table's client connections at each node. If absent, only the node's overall limit applies. */
  readonly maxConnections?: number | undefined;
}

/**
 * Whether the nodes must track the table's size or command rate.
 * False for a quota with only `maxConnections`, which therefore adds no overhead to commands.
 */
export function isMetered(quota: TableQuota | undefined): boolean {
  return quota?.maxBytes !== undefined || quota?.maxOpsPerSecond !== undefined;
}
