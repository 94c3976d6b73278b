/**
 * Decides whether the user must confirm a quota change that could evict most of a table (docs/decisions/0040-quotas.md#confirming-evictions).
 * Shared by the operator and `pika up`. Pure.
 * Invariants:
 * - A quota that evicts no more than the current quota needs no confirmation.
 * - A table of unknown size is treated as large.
 */

import { dropAbsent } from "../../../../node/base/plain-data.ts";
import { parseSize } from "../../../../node/base/text/sizes.ts";
import type { NodeReply, StatusReply, TableReply } from "../../../../node/meta/api/manager-api.ts";
import type { HeldQuota } from "../../../../node/meta/reports/quota-report.ts";
import type { TableQuota } from "../../../../node/meta/tables/table-quota.ts";

export const CONFIRM_EVICTION = "pika.io/confirm-eviction";

export type SizedTable = Pick<TableReply, "id" | "spec" | "bytes" | "slots" | "isSettling" | "isCountPartial">;

export interface QuotaChange {
  readonly wanted: TableQuota | undefined;
  /** The existing table as the managers report it, even if a different PikaTable created it. */
  readonly table: SizedTable;
  readonly nodes: readonly Pick<NodeReply, "isAlive" | "leads" | "load">[];
  /** The value of the annotation `pika.io/confirm-eviction`. */
  readonly confirmation: string | undefined;
}

export interface QuotaHold {
  readonly held: HeldQuota;
  /**
   * The quota to use until the user confirms the change. It keeps the current `maxBytes` and eviction policy, and takes all other
   * limits from the new quota.
   */
  readonly quota: TableQuota | undefined;
  /** A lower bound of the table's size. */
  readonly bytes: number;
}

/**
 * Returns undefined if the wanted quota may be applied now. If it could evict most of the table and the user has not confirmed
 * it, returns a `QuotaHold` with the quota to use meanwhile.
 */
export function findQuotaHold({ wanted, table, nodes, confirmation }: QuotaChange): QuotaHold | undefined {
  const { maxBytes, evictionPolicy } = wanted ?? {};
  const stored = table.spec.quota;
  if (maxBytes === undefined || evictionPolicy === undefined || !evictsMore(stored, wanted)) return undefined;
  if (parseSize(confirmation ?? "") === maxBytes) return undefined;
  const { bytes, isComplete } = measureTable(table, nodes);
  if (isComplete && !evictsMost(bytes, maxBytes)) return undefined;
  const quota = dropAbsent({ ...wanted, maxBytes: stored?.maxBytes, evictionPolicy: stored?.evictionPolicy });
  return { held: { maxBytes, evictionPolicy }, quota: Object.keys(quota).length > 0 ? quota : undefined, bytes };
}

/**
 * Whether the leading manager has received the nodes' copy of the topology.
 * One live node is enough, because each node has a full copy.
 * Wait for this before sending a quota with an eviction policy. A manager whose metadata was restored may lack the table, or have
 * an old quota, until then. The check for mass evictions would then be wrong.
 */
export function hasHeardNodes({ isSettling, nodes }: StatusReply): boolean {
  return !isSettling && !(nodes.registered > 0 && nodes.alive === 0);
}

/**
 * Whether changing the quota from `before` to `after` can cause more evictions.
 * That is so if the new policy covers more keys, or if an evicting table gets a lower size limit.
 */
export function evictsMore(before: TableQuota | undefined, after: TableQuota | undefined): boolean {
  const limitOf = (quota: TableQuota | undefined): number => quota?.maxBytes ?? Number.POSITIVE_INFINITY;
  return reachOf(after) > reachOf(before) || (reachOf(after) > 0 && limitOf(after) < limitOf(before));
}

/** Whether a table of `bytes` would have to evict more than half of its data to fit into `maxBytes`. */
export function evictsMost(bytes: number, maxBytes: number): boolean {
  return bytes > 2 * maxBytes;
}

/** Reads the annotation `pika.io/confirm-eviction` as a string. In a local manifest, its value can be a number. */
export function readConfirmation({
  annotations,
}: {
  readonly name?: string | undefined;
  readonly annotations?: unknown;
}): string | undefined {
  const value = (annotations as Readonly<Record<string, unknown>> | null | undefined)?.[CONFIRM_EVICTION];
  return value === undefined ? undefined : String(value);
}

/** Ranks an eviction policy by the keys that it can evict: 0 for none, 1 for keys with an expiry, 2 for all keys. */
function reachOf({ evictionPolicy = "noeviction" }: TableQuota = {}): number {
  if (evictionPolicy === "noeviction") return 0;
  return evictionPolicy.startsWith("volatile-") ? 1 : 2;
}

/**
 * Estimates a table's size. The table's status and the nodes' load reports can be from different moments,
 * so the larger figure is used.
 */
function measureTable(
  { id, bytes, slots, isSettling, isCountPartial }: SizedTable,
  nodes: QuotaChange["nodes"],
): { readonly bytes: number; readonly isComplete: boolean } {
  const reports = nodes.flatMap(({ isAlive, load }) => (isAlive ? (load?.tables ?? []) : []));
  const reportedBytes = reports.reduce((sum, [table, , size]) => sum + (table === id ? size : 0), 0);
  const hasSilentLeader = nodes.some(({ leads, load }) => leads > 0 && load === null);
  const isComplete = !isSettling && !isCountPartial && slots.withLeader === slots.total && !hasSilentLeader;
  return { bytes: Math.max(bytes, reportedBytes), isComplete };
}
