/** Prints the section of `pika status` about read-only tables. It is omitted if there are none. */

import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import { describeReadOnly, type ReadOnlyStatus } from "../../../node/meta/tables/read-only.ts";
import type { Output } from "../output.ts";

export function printReadOnlyTables(tables: readonly TableReply[], output: Output): void {
  const rows = tables.flatMap(({ name, readOnly }) => (readOnly ? [[name, describeWrites(readOnly)]] : []));
  if (rows.length === 0) return;
  output.line();
  output.table(["READ-ONLY", "STATE"], rows);
}

export function describeWrites(status: ReadOnlyStatus): string {
  const since = status.sinceMs === undefined ? "" : ` since ${new Date(status.sinceMs).toISOString().slice(0, 19)}Z`;
  return `${describeReadOnly(status)}${since}`;
}
