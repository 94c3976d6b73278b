/** Builds the view of one node from the managers' replies. Pure. */

import type { TableHolding } from "../../../node/meta/api/manager-api.ts";
import type { EventView, Frame, Health, History, HoldingView, NodePageView } from "../../api/views.ts";
import { listNodeViews } from "./node-views.ts";
import { UNKNOWN_HEALTH } from "./page-views.ts";
import { diagnoseNode } from "./problems.ts";
import type { Snapshot, Target } from "./snapshot.ts";
import { listSharesByTable } from "./thread-views.ts";

interface NodeDetails {
  readonly name: string;
  readonly frame: Frame;
  readonly history: History | null;
  readonly holdings: readonly TableHolding[] | undefined;
  /** All events of the cluster. */
  readonly events: readonly EventView[] | undefined;
}

/** Returns the view of the node `details.name`. If no member has that name, it is shown as a retired node. */
export function viewNode(snapshot: Snapshot, details: NodeDetails, target: Target): NodePageView {
  const { name, frame, history, holdings } = details;
  const node = listNodeViews(snapshot).find((one) => one.name === name) ?? null;
  const events = details.events?.filter((event) => event.node === name) ?? null;
  const shown = { ...frame, name, node, events, history };
  if (node === null) {
    const health: Health = { level: "unknown", sentence: `${name} was retired, and is no longer part of the cluster.` };
    return { ...shown, health, problems: [], holdings: [], threadShares: [] };
  }
  return {
    ...shown,
    ...diagnoseNode(snapshot, name, target),
    ...(frame.outage && { health: UNKNOWN_HEALTH }),
    holdings: holdings?.map(viewHolding) ?? null,
    threadShares: listSharesByTable(snapshot, node),
  };
}

function viewHolding({ table, leads, replicas, only }: TableHolding): HoldingView {
  return { table, leads, follows: replicas - leads, unreplicated: only };
}
