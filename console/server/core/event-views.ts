/** The managers' events as the page's time line. Pure. */

import type { ClusterEvent, EventKind } from "../../../node/meta/api/insight-api.ts";
import { renderCommands } from "../../../operator/diagnosis/commands.ts";
import type { EventView } from "../../api/views.ts";
import type { Target } from "./snapshot.ts";

const LANES: Readonly<Record<EventKind, EventView["kind"]>> = {
  Failover: "failover",
  LostWrites: "node",
  HandOver: "handOver",
  Election: "election",
  MajorityLost: "election",
  ManagerElected: "election",
  LoadSpread: "move",
  Move: "move",
  Drain: "move",
  Backup: "backup",
  BackupGap: "backup",
  Restore: "backup",
  NodeJoined: "node",
  NodeDown: "node",
  NodeBusy: "node",
  NodeUp: "node",
  NodeRetired: "node",
  Table: "table",
  Quota: "table",
  Eviction: "table",
  TableFull: "table",
  TableHasRoom: "table",
  Standby: "table",
  Users: "table",
  RangeTooLarge: "table",
  RangeTooHot: "table",
  RangeSizeEven: "table",
  RangeLoadEven: "table",
};
const LANE_BY_KIND = new Map(Object.entries(LANES));

export function describeEvents(events: readonly ClusterEvent[], target: Target): EventView[] {
  return events.map(({ id, atMs, untilMs, kind, severity, text, tables, tableCount, node }) => ({
    id: `${id}-${atMs}`,
    atMs,
    untilMs,
    kind: LANE_BY_KIND.get(kind) ?? "other",
    severity,
    text: renderCommands(text, target),
    tables,
    tableCount,
    node: node ?? null,
  }));
}
