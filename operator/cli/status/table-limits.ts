/** Prints the quota and user sections of `pika status`. They are omitted if no table has a quota or users. */

import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { formatShare } from "../../../node/base/text/format-share.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import { findVerifiedPercent } from "../../../node/meta/reports/quota-report.ts";
import { countMarkOf } from "../../../node/meta/tables/key-count.ts";
import { loginOf } from "../../../node/meta/tables/table-users.ts";
import type { Output } from "../output.ts";

/** Longer ACL rules are truncated. `pika status -o json` has the whole text. */
const MAX_SHOWN_RULES = 80;

export function printQuotas(tables: readonly TableReply[], output: Output): void {
  const rows = tables.filter(({ spec }) => spec.quota !== undefined).map(quotaRow);
  if (rows.length === 0) return;
  output.line();
  output.table(
    ["QUOTA", "STATE", "USED", "MAX BYTES", "POLICY", "EVICTED", "OPS/S", "MAX OPS/S", "MAX CONNECTIONS"],
    rows,
  );
}

function quotaRow(table: TableReply): string[] {
  const { name, bytes, quota } = table;
  const { maxBytes, maxOpsPerSecond, maxConnections, evictionPolicy = "noeviction" } = table.spec.quota ?? {};
  const share = maxBytes === undefined ? "" : ` (${formatShare(bytes / maxBytes)})`;
  return [
    name,
    quotaStateOf(table),
    `${countMarkOf(table)}${formatBytes(bytes)}${share}`,
    maxBytes === undefined ? "-" : formatBytes(maxBytes),
    maxBytes === undefined ? "-" : evictionPolicy,
    `${quota?.evictedKeys ?? 0}`,
    maxOpsPerSecond === undefined ? "-" : `${quota?.opsPerSecond ?? 0}`,
    `${maxOpsPerSecond ?? "-"}`,
    `${maxConnections ?? "-"}`,
  ];
}

function quotaStateOf({ quota, bytes, isSettling }: TableReply): string {
  if (isSettling) return "?";
  const percent = findVerifiedPercent({ quota, bytes });
  const states = [
    quota?.isFull && "full",
    quota?.isThrottled && "throttled",
    percent !== undefined && `verifying ${percent}%`,
  ];
  return states.filter(Boolean).join(",") || "ok";
}

export function printUsers(tables: readonly TableReply[], output: Output): void {
  const rows = tables.flatMap(({ name: table, spec, dynamicUsers = [] }) => [
    ...(spec.users ?? []).map(({ name, rules }) => [loginOf(table, name), "spec", shorten(rules)]),
    ...dynamicUsers.map((name) => [loginOf(table, name), "ACL SETUSER", "see ACL GETUSER"]),
  ]);
  if (rows.length === 0) return;
  output.line();
  output.table(["USER", "SOURCE", "RULES"], rows);
}

function shorten(text: string): string {
  return text.length > MAX_SHOWN_RULES ? `${text.slice(0, MAX_SHOWN_RULES - 1).toWellFormed()}…` : text;
}
