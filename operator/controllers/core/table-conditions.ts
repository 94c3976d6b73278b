/** What a PikaTable's status says about its users and its quota. Each condition is present only while it holds. Pure. */

import { formatBytes } from "../../../node/base/format-bytes.ts";
import type { TableReply } from "../../../node/meta/manager-api.ts";
import type { Condition } from "../../kube/core/status-change.ts";
import { makeCondition } from "./conditions.ts";
import type { TablePlan } from "./plan-table.ts";
import type { TableObservation, TableStatus } from "./table-observation.ts";
import { sizeText } from "./usage.ts";

export const FIELDS_REFUSED = "FieldsRefused";
export const ACCESS_AT_RISK = "AccessAtRisk";
export const QUOTA_REACHED = "QuotaReached";

const MAX_LISTED_FAULTS = 10;

export function judgeUsers({ spec }: TableObservation, { users }: TablePlan): Condition[] {
  const conditions: Condition[] = [];
  const faults = users?.faults ?? [];
  if (faults[0]) {
    const lines = faults.slice(0, MAX_LISTED_FAULTS).map(({ message }) => message);
    if (faults.length > lines.length) lines.push(`and ${faults.length - lines.length} more`);
    conditions.push(makeCondition(FIELDS_REFUSED, true, { reason: faults[0].reason, message: lines.join("\n") }));
  }
  if (spec.users?.length && !spec.passwordSecretRef) {
    const message =
      "the table has users but no password, so anybody can log in as the table with all rights: set spec.passwordSecretRef";
    conditions.push(makeCondition(ACCESS_AT_RISK, true, { reason: "NoTablePassword", message }));
  }
  return conditions;
}

/** The messages have no measured figure, or every poll would be a write. While no manager answers, the last word stays. */
export function judgeQuota({ live, manager }: TableObservation, known: TableReply | undefined): Condition[] {
  if (manager.kind === "Away") return (live.status?.conditions ?? []).filter(({ type }) => type === QUOTA_REACHED);
  const { maxBytes = 0, maxOpsPerSecond, evictionPolicy } = known?.spec.quota ?? {};
  if (known?.quota?.isFull) {
    const cause = evictionPolicy === undefined ? "" : ` and ${evictionPolicy} finds no key to evict`;
    const message = `the table has reached spec.quota.maxBytes (${formatBytes(maxBytes)})${cause}, so writes that grow it get OOM: delete keys or raise the limit`;
    return [makeCondition(QUOTA_REACHED, true, { reason: "TableFull", message })];
  }
  if (!known?.quota?.isThrottled) return [];
  const message = `commands are delayed, because clients send more than spec.quota.maxOpsPerSecond (${maxOpsPerSecond})`;
  return [makeCondition(QUOTA_REACHED, true, { reason: "Throttled", message })];
}

/** @param bytes as the status reports them, so this changes no more often than they do. */
export function quotaPartOf(
  { live, manager }: TableObservation,
  known: TableReply | undefined,
  bytes: number | undefined,
): Pick<TableStatus, "quota"> {
  if (manager.kind === "Away") return live.status?.quota ? { quota: live.status.quota } : {};
  const maxBytes = known?.spec.quota?.maxBytes;
  if (maxBytes === undefined || bytes === undefined) return {};
  return {
    quota: { usedPercent: Math.round((100 * bytes) / maxBytes), summary: `${sizeText(bytes)}/${sizeText(maxBytes)}` },
  };
}

/** The last names stay while the managers do not report the table. */
export function dynamicUsersPartOf(
  { live }: TableObservation,
  known: TableReply | undefined,
): Pick<TableStatus, "dynamicUsers"> {
  const dynamicUsers = known ? known.dynamicUsers : live.status?.dynamicUsers;
  return dynamicUsers?.length ? { dynamicUsers } : {};
}
