/** The overview page. It shows the cluster's problems, and which node or table causes each. */

import type { Overview } from "../../api/views.ts";
import { ActionButton } from "../actions/buttons.tsx";
import { countOf, formatUsage } from "../core/format.ts";
import { Backup } from "../parts/backup.tsx";
import { Charts } from "../parts/charts.tsx";
import { HealthPanel } from "../parts/health.tsx";
import { Moves } from "../parts/moves.tsx";
import { Nodes } from "./nodes.tsx";
import { areTablesKnown, TableList } from "./table-list.tsx";

function factsOf(view: Overview): string[] {
  const { nodes, tables, managers } = view;
  if (!areTablesKnown(view)) return [countOf(managers.length, "manager")];
  const total = (field: "keys" | "bytes") => tables.reduce((sum, table) => sum + table[field], 0);
  const countMark = ["≥", "~"].filter((mark) => tables.some((table) => table.countMark.includes(mark))).join("");
  return [
    countOf(nodes.length, "node"),
    countOf(managers.length, "manager"),
    countOf(tables.length, "table"),
    ...formatUsage({ keys: total("keys"), bytes: total("bytes"), countMark }),
  ];
}

export function OverviewPage({ view }: { view: Overview }) {
  // If the managers have never answered, show only the health. Empty lists would suggest a cluster without nodes or tables.
  if (view.outage?.lastAnswerMs === null)
    return <HealthPanel health={view.health} problems={view.problems} facts={[]} tools={null} />;
  const tools = (
    <>
      <ActionButton action={{ kind: "rebalance" }} />
      {view.backup && <ActionButton action={{ kind: "backUp", name: "" }} />}
    </>
  );
  return (
    <>
      <HealthPanel health={view.health} problems={view.problems} facts={factsOf(view)} tools={tools} />
      <Charts history={view.history} scope="cluster" />
      <Nodes nodes={view.nodes} desired={view.desiredNodes} />
      <Moves moves={view.moves} />
      <TableList view={view} pageSize={10} />
      <Backup backup={view.backup} nowMs={view.nowMs} />
    </>
  );
}
