/** A table's state, figures and quota as the page shows them. Pure. */

import type { LiveReply, Traffic } from "../../../node/meta/insight-api.ts";
import type { TableReply } from "../../../node/meta/manager-api.ts";
import type { QuotaView, TableRow } from "../../api/views.ts";

export type Rates = Pick<Traffic, "commandsPerSecond" | "errorsPerSecond" | "latencyMs">;

const IDLE: Rates = { commandsPerSecond: 0, errorsPerSecond: 0, latencyMs: null };

/** False if no node has given its traffic, as when all run a version before 0.3.0. */
export function hasTraffic(live: LiveReply | undefined): live is LiveReply {
  return live?.nodes.some(({ traffic }) => traffic !== null) ?? false;
}

/** Looks up a table's rates by its name. They are undefined where they are not known. */
export function indexRates(live: LiveReply | undefined): (table: string) => Rates | undefined {
  if (!hasTraffic(live)) return () => undefined;
  const byName = new Map<string, Rates>(live.tables.map((table) => [table.name, table]));
  return (table) => byName.get(table) ?? IDLE;
}

export function describeTableRow(table: TableReply, rates: Rates | undefined): TableRow {
  const maxBytes = table.spec.quota?.maxBytes;
  const mode = table.spec.consistency.toLowerCase();
  return {
    name: table.name,
    ...judge(table),
    mode: table.presentConsistency === undefined ? mode : `becoming ${mode}`,
    slots: table.slots.total,
    replicas: table.replicas,
    keys: table.keys,
    bytes: table.bytes,
    opsPerSecond: rates?.commandsPerSecond ?? null,
    errorsPerSecond: rates?.errorsPerSecond ?? null,
    p99Ms: rates?.latencyMs?.p99 ?? null,
    lagEntries: null,
    quotaShare: maxBytes === undefined ? null : table.bytes / Math.max(1, maxBytes),
    movingSlots: table.slots.migrating ?? 0,
  };
}

function judge({ isSettling, isReady, slots, quota, restore }: TableReply): Pick<TableRow, "level" | "state"> {
  if (isSettling) return { level: "unknown", state: "unknown" };
  if (slots.withLeader < slots.total || slots.lost > 0 || slots.withoutMajority)
    return { level: "error", state: "unavailable" };
  if (restore?.state === "restoring") return { level: "warning", state: "restoring" };
  if (quota?.isFull) return { level: "error", state: "full" };
  if (slots.refusingWrites) return { level: "error", state: "degraded" };
  if (!isReady) return { level: "warning", state: "degraded" };
  return quota?.isThrottled ? { level: "warning", state: "throttled" } : { level: "ok", state: "ready" };
}

export function describeQuota({ spec, quota, bytes }: TableReply): QuotaView | null {
  if (spec.quota === undefined) return null;
  return {
    maxBytes: spec.quota.maxBytes ?? null,
    maxOpsPerSecond: spec.quota.maxOpsPerSecond ?? null,
    evictionPolicy: spec.quota.evictionPolicy ?? "noeviction",
    usedBytes: bytes,
    opsPerSecond: quota?.opsPerSecond ?? 0,
    evictedKeys: quota?.evictedKeys ?? 0,
    isFull: quota?.isFull ?? false,
    isThrottled: quota?.isThrottled ?? false,
  };
}
