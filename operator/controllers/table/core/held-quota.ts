/**
 * Holds back a quota change that would evict most of a table, until the user confirms it. Pure.
 * Builds the blocker for the PikaTable's status, and the request that lets the managers display the pending change.
 */

import type { PutTableRequest, TableReply } from "../../../../node/meta/api/manager-api.ts";
import type { TableQuota } from "../../../../node/meta/tables/table-quota.ts";
import {
  evictsMost,
  findQuotaHold,
  type QuotaHold,
  readConfirmation,
} from "../../../api/v1alpha1/table/eviction-guard.ts";
import { describeFinding } from "../../../diagnosis/finding.ts";
import { explainHeldQuota } from "../../../diagnosis/rules/evictions.ts";
import { type Blocker, waitFor } from "../../core/task.ts";
import type { TableObservation } from "./table-observation.ts";

export interface HeldQuotaPlan extends QuotaHold {
  readonly fault: Blocker;
  /**
   * The request that tells the managers about the quota change that awaits the user's confirmation.
   * They only display that quota, and do not enforce it. Undefined until they have the rest of the table's spec.
   */
  readonly report: PutTableRequest | undefined;
}

export function planHeldQuota(
  { live, manager }: TableObservation,
  table: TableReply | undefined,
  wanted: TableQuota | undefined,
): HeldQuotaPlan | undefined {
  if (table === undefined || manager.kind === "Unavailable") return undefined;
  const hold = findQuotaHold({ wanted, table, nodes: manager.nodes, confirmation: readConfirmation(live.metadata) });
  if (hold === undefined) return undefined;
  // Prefer the rounded table size from the status for the message.
  // With the exact size, every write to the table would change the message.
  const { bytes: roundedBytes = 0 } = live.status ?? {};
  const canRound = [roundedBytes, hold.bytes].every((bytes) => evictsMost(bytes, hold.held.maxBytes));
  const message = describeFinding(explainHeldQuota(hold.held, canRound ? roundedBytes : hold.bytes));
  const { owner, generation, spec } = table;
  const isCurrent = owner === live.metadata.uid && generation === live.metadata.generation;
  return {
    ...hold,
    fault: waitFor("EvictionNotConfirmed", `spec.quota: ${message}`),
    report: isCurrent ? { owner, generation, spec, heldQuota: hold.held } : undefined,
  };
}
