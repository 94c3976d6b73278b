/** Prints the section of `pika status` about tables with ordered keys. It is omitted if there are none. */

import { countOf } from "../../../node/base/text/count-of.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import { describeIndexWait } from "../../../node/meta/reports/ordered-keys-report.ts";
import { distributionOf } from "../../api/v1alpha1/table/distribution.ts";
import type { Output } from "../output.ts";

export function printOrderedTables(tables: readonly TableReply[], output: Output): void {
  const rows = tables
    .filter(({ orderedKeys }) => orderedKeys !== undefined)
    .map((table) => [table.name, distributionOf(table.spec).toLowerCase(), describeIndex(table)]);
  if (rows.length === 0) return;
  output.line();
  output.table(["ORDERED", "DISTRIBUTION", "INDEX"], rows);
}

/** The line about ordered keys in the header of `pika status --table`. Undefined for a table without ordered keys. */
export function describeOrderedKeys(table: TableReply): string | undefined {
  if (table.orderedKeys === undefined) return undefined;
  const distribution = table.spec.splitKeys ? countOf(table.slots.total, "range") : "hash distribution";
  return `${distribution}, index ${describeIndex(table)}`;
}

function describeIndex({ orderedKeys, isSettling }: TableReply): string {
  if (orderedKeys === undefined || isSettling) return "not known yet";
  const { isReady, percent, readyReplicas, replicas, silentNodes } = orderedKeys;
  if (isReady) return "ready";
  const silence = silentNodes ? `, no report from ${silentNodes.join(", ")}` : "";
  const wait = describeIndexWait(orderedKeys);
  return `building: ${percent}%, ${readyReplicas} of ${countOf(replicas, "replica")} complete${silence}${wait ? `; ${wait}` : ""}`;
}
