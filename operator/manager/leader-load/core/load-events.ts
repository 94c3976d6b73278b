/**
 * Creates an event for each load-based hand-over. Pure.
 * Events are derived from the stored `loadMarks`, so only committed hand-overs appear.
 */

import type { NodeId } from "../../../../node/meta/ids.ts";
import type { ClusterState } from "../../core/cluster-state.ts";
import type { EventStep } from "../../insight/core/event-log.ts";
import { indexMarks, keyOfUnit } from "./load-marks.ts";

export function* findLoadEvents(before: ClusterState, after: ClusterState): Iterable<EventStep> {
  if (before.settings.loadMarks === after.settings.loadMarks) return;
  const known = indexMarks(before.settings.loadMarks);
  const nameOf = (node: NodeId) => after.nodes.get(node)?.node.name ?? node;
  for (const mark of after.settings.loadMarks ?? []) {
    if (known.get(keyOfUnit(mark))?.atMs === mark.atMs) continue;
    const table = after.tables.get(mark.table)?.table.name ?? "";
    const unit = mark.slot === undefined ? `table ${table}` : `slot ${mark.slot} of table ${table}`;
    const [from, to] = [nameOf(mark.from), nameOf(mark.to)];
    const [percent, fromPercent, toPercent] = mark.percents;
    const figures = `it took ${percent} % of a thread in the last five minutes, all leaders on ${from} took ${fromPercent} %, and those on ${to} ${toPercent} %`;
    yield { kind: "LoadSpread", node: from, tables: [table], text: `${from} hands over ${unit} to ${to}: ${figures}` };
  }
}
