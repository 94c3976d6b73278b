/** A table's state, figures and quota as the page shows them. Pure. */

import { type LiveReply, NO_TRAFFIC, type Traffic } from "../../../node/meta/api/insight-api.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import type { StandbyStatus } from "../../../node/meta/api/standby-api.ts";
import { findVerifiedPercent } from "../../../node/meta/reports/quota-report.ts";
import { countMarkOf } from "../../../node/meta/tables/key-count.ts";
import { describeMode } from "../../../operator/api/v1alpha1/table/consistency.ts";
import { LAGGING } from "../../../operator/diagnosis/rules/standbys.ts";
import type { QuotaView, Severity, StandbyView, TableRow } from "../../api/views.ts";

/** A table's traffic. null: not reported. */
export interface Rates {
  readonly commandsPerSecond: number | null;
  readonly errorsPerSecond: number | null;
  readonly clients: number | null;
  /** Hits and misses together. */
  readonly lookupsPerSecond: number | null;
  readonly hitsPerSecond: number;
  readonly latencyMs: Traffic["latencyMs"];
}

const NEARLY_FULL_SHARE = 0.8;
const FULL_SHARE = 0.95;

/** Returns whether any node has reported its traffic. */
export function hasTraffic(live: LiveReply | undefined): live is LiveReply {
  return live?.nodes.some(({ traffic }) => traffic !== null) ?? false;
}

/** Returns a function that looks up a table's rates by name. That function returns undefined if no node reports traffic. */
export function indexRates(live: LiveReply | undefined): (table: string) => Rates | undefined {
  if (!hasTraffic(live)) return () => undefined;
  const byName = new Map<string, Traffic>(live.tables.map((table) => [table.name, table]));
  // Show a zero as unknown unless every running node has reported.
  // The table's clients could all be on a node that has not reported.
  const isComplete = live.missing.every(({ reason }) => reason === "down");
  const known = (figure: number) => (figure > 0 || isComplete ? figure : null);
  return (table) => {
    const traffic = byName.get(table) ?? NO_TRAFFIC;
    const commandsPerSecond = known(traffic.commandsPerSecond);
    return {
      commandsPerSecond,
      errorsPerSecond: commandsPerSecond === null ? known(traffic.errorsPerSecond) : traffic.errorsPerSecond,
      clients: known(traffic.clients),
      lookupsPerSecond: known(traffic.hitsPerSecond + traffic.missesPerSecond),
      hitsPerSecond: traffic.hitsPerSecond,
      latencyMs: traffic.latencyMs,
    };
  };
}

export function describeTableRow(table: TableReply, rates: Rates | undefined): TableRow {
  const maxBytes = table.spec.quota?.maxBytes;
  const quotaShare = maxBytes === undefined ? null : table.bytes / Math.max(1, maxBytes);
  return {
    name: table.name,
    ...judge(table),
    mode: describeMode(table),
    hasPassword: table.spec.passwordHashes.length > 0,
    slots: table.slots.total,
    replicas: table.replicas,
    keys: table.keys,
    bytes: table.bytes,
    countMark: countMarkOf(table),
    opsPerSecond: rates?.commandsPerSecond ?? null,
    errorsPerSecond: rates?.errorsPerSecond ?? null,
    p99Ms: rates?.latencyMs?.p99 ?? null,
    lagEntries: null,
    quotaShare,
    quotaLevel: judgeQuota(table, quotaShare ?? 0),
    threadShare: table.thread === undefined ? null : table.thread.percent / 100,
    priority: table.spec.priority ?? "Normal",
    modules: table.spec.modules ?? [],
    writes: describeWrites(table),
    standby: describeStandby(table),
    movingSlots: table.slots.migrating ?? 0,
  };
}

const WRITES = { Applying: "becoming read-only", Enforced: "read-only", Lifting: "becoming writable" } as const;

function describeWrites({ standby, readOnly }: TableReply): TableRow["writes"] {
  if (standby !== undefined && standby.state !== "Promoted") return "standby";
  return readOnly ? WRITES[readOnly.state] : null;
}

function describeStandby({ standby, spec: { replicaOf } }: TableReply): StandbyView | null {
  if (standby === undefined || (standby.state === "Promoted" && replicaOf === undefined)) return null;
  return {
    state: standby.state.toLowerCase(),
    source: replicaOf ? `${replicaOf.table} in ${replicaOf.url}` : null,
    reachedMs: standby.reachedMs || null,
    lagSeconds: standby.lagSeconds ?? null,
    delaySeconds: replicaOf?.delaySeconds ?? 0,
    promotedMs: standby.promotedMs ?? null,
    copy: standby.copy ?? null,
  };
}

function judgeStandby({ state, problem }: StandbyStatus): Pick<TableRow, "level" | "state"> | undefined {
  if (problem)
    return problem.reason === LAGGING ? { level: "warning", state: "lagging" } : { level: "error", state: "stalled" };
  return state === "Waiting" || state === "Filling" ? { level: "warning", state: state.toLowerCase() } : undefined;
}

function judge({ isSettling, isReady, slots, quota, restore, standby }: TableReply): Pick<TableRow, "level" | "state"> {
  if (isSettling) return { level: "unknown", state: "unknown" };
  if (slots.withLeader < slots.total || slots.lost > 0 || slots.withoutMajority)
    return { level: "error", state: "unavailable" };
  if (restore?.state === "restoring") return { level: "warning", state: "restoring" };
  const ofStandby = standby && judgeStandby(standby);
  if (ofStandby) return ofStandby;
  if (quota?.isFull) return { level: "error", state: "full" };
  if (slots.refusingWrites) return { level: "error", state: "degraded" };
  if (!isReady) return { level: "warning", state: "degraded" };
  return quota?.isThrottled ? { level: "warning", state: "throttled" } : { level: "ok", state: "ready" };
}

/** Returns the severity of a table's quota use. A cache table at its limit is healthy as long as it finds keys to evict. */
function judgeQuota({ spec, quota }: TableReply, share: number): Severity {
  if (quota?.isFull) return "error";
  const isCache = (spec.quota?.evictionPolicy ?? "noeviction") !== "noeviction";
  return isCache || share < NEARLY_FULL_SHARE ? "info" : share < FULL_SHARE ? "warning" : "error";
}

export function describeQuota({ spec, quota, bytes }: TableReply): QuotaView | null {
  if (spec.quota === undefined) return null;
  return {
    maxBytes: spec.quota.maxBytes ?? null,
    maxOpsPerSecond: spec.quota.maxOpsPerSecond ?? null,
    maxConnections: spec.quota.maxConnections ?? null,
    evictionPolicy: spec.quota.evictionPolicy ?? "noeviction",
    usedBytes: bytes,
    opsPerSecond: quota?.opsPerSecond ?? null,
    evictedKeys: quota?.evictedKeys ?? null,
    verifiedPercent: findVerifiedPercent({ quota, bytes }) ?? null,
    isFull: quota?.isFull ?? false,
    isThrottled: quota?.isThrottled ?? false,
  };
}
