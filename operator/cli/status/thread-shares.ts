/** The sections of `pika status` that show how much of a node's command thread each table uses. */

import { countOf } from "../../../node/base/text/count-of.ts";
import { formatFineShare } from "../../../node/base/text/format-share.ts";
import type { NodeReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import { findThreadPercent } from "../../../node/meta/reports/thread-report.ts";
import type { Output } from "../output.ts";

/** The number of tables shown. `pika status -o json` has all tables. */
const MAX_ROWS = 10;

/**
 * Prints the tables that use the most time on a command thread.
 * Prints nothing if no table has either a usage figure or a `priority`.
 */
export function printThreadShares(tables: readonly TableReply[], output: Output): void {
  if (tables.every(({ thread, spec }) => thread === undefined && spec.priority === undefined)) return;
  const sorted = tables.toSorted((a, b) => (b.thread?.percent ?? -1) - (a.thread?.percent ?? -1));
  output.line();
  output.table(
    ["THREAD", "SHARE", "ON NODE", "PRIORITY"],
    sorted
      .slice(0, MAX_ROWS)
      .map(({ name, thread, spec }) => [name, formatPercent(thread?.percent), thread?.node ?? "-", priorityOf(spec)]),
  );
  if (sorted.length > MAX_ROWS) output.line(`and ${countOf(sorted.length - MAX_ROWS, "more table")}`);
  if (tables.some(({ thread }) => thread?.isPartial)) output.line(`(${PARTIAL})`);
}

/** Describes a table's share of the command thread, like `42.5% on demo-nodes-1, its busiest node; priority High`. */
export function describeThreadShare({ thread, spec }: TableReply): string {
  const priority = `priority ${priorityOf(spec)}`;
  if (thread === undefined) return `not reported; ${priority}`;
  const place = thread.node === undefined ? "on all nodes" : `on ${thread.node}, its busiest node`;
  return `${formatPercent(thread.percent)} ${place}${thread.isPartial ? ` (${PARTIAL})` : ""}; ${priority}`;
}

/** Formats a table's share of one node's command thread. Returns "-" if the node is down, because its last report is stale. */
export function formatNodeShare({ isAlive, load }: NodeReply, { id }: TableReply): string {
  return formatPercent(isAlive ? findThreadPercent(load?.thread, id) : undefined);
}

const PARTIAL = "some nodes report no shares";

function priorityOf({ priority }: TableReply["spec"]): string {
  return priority ?? "Normal";
}

function formatPercent(percent: number | undefined): string {
  return percent === undefined ? "-" : formatFineShare(percent / 100);
}
