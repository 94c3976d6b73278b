/** The limits of a table. Size and commands are limited for the whole cluster, and connections at each node. Pure. */

/** The feature level that brought quotas and eviction. */
export const QUOTA_LEVEL = 3;
/** The feature level that brought `maxConnections`. */
export const CONNECTION_LIMIT_LEVEL = 4;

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
  /** Keys and values of one replica of all slots, uncompressed. Absent: no limit. */
  readonly maxBytes?: number | undefined;
  /** Commands of all clients at all nodes. Absent: no limit. */
  readonly maxOpsPerSecond?: number | undefined;
  /** What happens at `maxBytes`. Absent: noeviction. */
  readonly evictionPolicy?: EvictionPolicy | undefined;
  /** Client connections at each node. Absent: no limit of its own. */
  readonly maxConnections?: number | undefined;
}

/** Whether the nodes must count the table's size or commands. A limit on connections alone costs its commands nothing. */
export function isMetered(quota: TableQuota | undefined): boolean {
  return quota?.maxBytes !== undefined || quota?.maxOpsPerSecond !== undefined;
}
