/** Reports a table's quota in INFO and CONFIG GET. `quota.maxBytes` is shown as Redis's `maxmemory`. */

import type { Logger } from "../../base/log.ts";
import type { TableLimits } from "../../calls/table-limits.ts";
import type { TableView } from "../../calls/tables.ts";
import type { Parameter } from "./config.ts";

/**
 * Returns the INFO fields that a table with a size quota shows instead of the node's values.
 * Both `used_memory` and `maxmemory` describe the table, because tools divide one by the other.
 * @param human Formats a size as Redis does.
 */
export function quotaLines(
  limits: TableLimits | undefined,
  section: string,
  human: (sizeBytes: number) => string,
): Readonly<Record<string, string | number>> {
  if (limits?.maxBytes === undefined) return {};
  if (section === "stats") return { evicted_keys: limits.evictedKeys };
  if (section !== "memory") return {};
  const { maxBytes, usedBytes, policy } = limits;
  return {
    used_memory: usedBytes,
    used_memory_human: human(usedBytes),
    maxmemory: maxBytes,
    maxmemory_human: human(maxBytes),
    maxmemory_policy: policy,
    ...(!limits.isSizeKnown && { table_size_known: 0 }),
  };
}

/** The fields that INFO clients adds for a table with `quota.maxConnections`. They are about this node. */
export function connectionLines(table: TableView, connectionCount: number): Readonly<Record<string, number>> {
  if (table.maxConnections === undefined) return {};
  return {
    table_connected_clients: connectionCount,
    table_max_connections: table.maxConnections,
    table_rejected_connections: table.counts.rejectedConnections,
  };
}

/**
 * Returns the value that CONFIG GET shows for `maxmemory` or `maxmemory-policy`, taken from the table's quota.
 * Returns undefined for other parameters, and for tables without a size limit.
 */
export function quotaParameter(limits: TableLimits | undefined, name: string): string | undefined {
  if (limits?.maxBytes === undefined) return undefined;
  if (name === "maxmemory") return String(limits.maxBytes);
  return name === "maxmemory-policy" ? limits.policy : undefined;
}

/**
 * Returns the CONFIG parameters `maxmemory` and `maxmemory-policy`.
 * Setting them only logs a warning, so that settings copied from a redis.conf never start evicting data.
 */
export function listMemoryParameters(log: Logger): readonly Parameter[] {
  const ignored = (name: string, unset: string, field: string) => ({
    name,
    value: unset,
    apply: (value: string) => {
      if (value.toLowerCase() === unset) return;
      log.warn({ value: value.slice(0, 64) }, `CONFIG SET ${name} has no effect: set the table's ${field} instead`);
    },
  });
  return [
    { ...ignored("maxmemory", "0", "quota.maxBytes"), kind: "memory" },
    { ...ignored("maxmemory-policy", "noeviction", "quota.evictionPolicy"), kind: "text" },
  ];
}
