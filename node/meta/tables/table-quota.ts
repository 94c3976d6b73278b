/** The limits of a table, which hold for the whole cluster. Pure. */

/** The feature level that brought quotas and eviction. */
export const QUOTA_LEVEL = 3;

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
}
