/** Shows how much of the command thread's time tables use: one table on each node, or each table on one node. Pure. */

import type { TableId } from "../../../node/meta/ids.ts";
import { findThreadPercent } from "../../../node/meta/reports/thread-report.ts";
import type { NodeView, ThreadShareView } from "../../api/views.ts";
import type { Snapshot } from "./snapshot.ts";
import { compareNames } from "./wording.ts";

/** Returns the table's share on each node that is not down, highest first. Nodes that report no share come last. */
export function listSharesByNode({ nodes }: Snapshot, views: readonly NodeView[], table: TableId): ThreadShareView[] {
  const reports = new Map<string, Snapshot["nodes"][number]["load"]>(nodes.map(({ id, load }) => [id, load]));
  return views
    .filter(({ condition }) => condition !== "down")
    .map(({ id, name }) => {
      const percent = findThreadPercent(reports.get(id)?.thread, table);
      return { name, share: percent === undefined ? null : percent / 100 };
    })
    .sort((a, b) => (b.share ?? -1) - (a.share ?? -1) || compareNames(a.name, b.name));
}

/** Returns each table's share of the node's thread, highest first. Returns null if the node is down or reports no shares. */
export function listSharesByTable({ nodes, tables }: Snapshot, view: NodeView): ThreadShareView[] | null {
  const shares = nodes.find(({ id }) => id === view.id)?.load?.thread?.tables;
  if (shares === undefined || view.condition === "down") return null;
  const names = new Map(tables.map(({ id, name }) => [id, name]));
  return shares.flatMap(([id, percent]) => {
    const name = names.get(id);
    return name === undefined ? [] : [{ name, share: percent / 100 }];
  });
}
