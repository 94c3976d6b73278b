/** Builds the overview and the view of a table from the managers' replies. Pure. */

import {
  type HotKey,
  type KeysReply,
  type LargeKey,
  MAX_KEY_BYTES,
  type SlotsReply,
  type SlowCommand,
  type SlowCommandsReply,
} from "../../../node/meta/api/insight-api.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import type { RangesReply } from "../../../node/meta/api/ranges-api.ts";
import type { UsersReply } from "../../../node/meta/api/users-api.ts";
import type { Frame, Health, History, KeyView, Overview, SlowCommandView, TableView } from "../../api/views.ts";
import { listNodeViews } from "./node-views.ts";
import { diagnoseCluster, diagnoseTable } from "./problems.ts";
import { viewClusterBackup, viewMoves, viewTableBackup } from "./progress-views.ts";
import { viewRanges } from "./range-views.ts";
import { mapSlots } from "./slot-map.ts";
import type { Snapshot, Target } from "./snapshot.ts";
import { describeQuota, describeTableRow, indexRates } from "./table-rows.ts";
import { listSharesByNode } from "./thread-views.ts";
import { viewUsers } from "./user-views.ts";
import { compareNames } from "./wording.ts";

interface Surroundings {
  readonly frame: Frame;
  readonly history: History;
}

interface TableDetails extends Surroundings {
  readonly table: TableReply;
  readonly slots: SlotsReply | undefined;
  readonly ranges: RangesReply | undefined;
  readonly users: UsersReply | undefined;
  readonly keys: KeysReply | undefined;
  readonly slowCommands: SlowCommandsReply | undefined;
}

export const UNKNOWN_HEALTH: Health = {
  level: "unknown",
  sentence: "The managers do not answer, so the health is not known.",
};

/** @param snapshot undefined if the managers have never answered. */
export function viewOverview(
  snapshot: Snapshot | undefined,
  { frame, history }: Surroundings,
  target: Target,
): Overview {
  if (snapshot === undefined) {
    const nothing = { problems: [], managers: [], nodes: [], tables: [], moves: null, backup: null };
    return { ...frame, ...nothing, health: UNKNOWN_HEALTH, epoch: null, desiredNodes: null, history };
  }
  const { status, tables } = snapshot;
  const ratesOf = indexRates(snapshot.live);
  return {
    ...frame,
    ...diagnoseCluster(snapshot, target),
    ...(frame.outage && { health: UNKNOWN_HEALTH }),
    epoch: status.epoch,
    managers: status.managers.map((url) => ({ url, isLeader: url === status.leader.url })),
    nodes: listNodeViews(snapshot),
    desiredNodes: status.nodes.desired,
    tables: tables
      .map((table) => describeTableRow(table, ratesOf(table.name)))
      .sort((a, b) => compareNames(a.name, b.name)),
    moves: viewMoves(status.moves, snapshot.moves, target),
    backup: viewClusterBackup(snapshot, target),
    history,
  };
}

export function viewTable(snapshot: Snapshot, details: TableDetails, target: Target): TableView {
  const { frame, history, table, slots, keys, slowCommands } = details;
  const nodes = listNodeViews(snapshot);
  const rates = indexRates(snapshot.live)(table.name);
  const map = slots ? mapSlots(slots, table) : null;
  const listed = snapshot.moves.filter((move) => move.table === table.name);
  const moves = slots ? [...slots.moves, ...listed.filter(({ stage }) => stage === "planned")] : listed;
  // Remove duplicates. `slots.moves` and `listed` were read at different times, so a move that has just started can be in both.
  const distinct = new Map(moves.toReversed().map((move) => [`${move.slot} ${move.from}`, move]));
  return {
    ...frame,
    ...diagnoseTable(table, target),
    ...(frame.outage && { health: UNKNOWN_HEALTH }),
    table: {
      ...describeTableRow(table, rates),
      lagEntries: map?.lagEntries.reduce((most, lag) => Math.max(most, lag), 0) ?? null,
    },
    nodes,
    slots: map,
    ranges: viewRanges(table, details.ranges),
    moves: viewMoves(
      snapshot.status.moves,
      moves.filter((move) => distinct.get(`${move.slot} ${move.from}`) === move),
      target,
    ),
    quota: describeQuota(table),
    threadShares: listSharesByNode(snapshot, nodes, table.id),
    users: viewUsers(table, details.users),
    lookupsPerSecond: rates?.lookupsPerSecond ?? null,
    backup: viewTableBackup(snapshot, table.name, target),
    slowCommands: slowCommands?.commands.map(viewSlowCommand) ?? null,
    hotKeys: keys?.hot.map((key) => ({ ...viewKey(key), opsPerSecond: key.opsPerSecond, share: key.share })) ?? null,
    largeKeys: keys?.large.map((key) => ({ ...viewKey(key), type: key.type, bytes: key.sizeBytes })) ?? null,
    history,
  };
}

/** Converts a key for display. It does no escaping, because the nodes send keys and arguments already escaped. */
function viewKey({ key, keyBytes, database, slot }: HotKey | LargeKey): KeyView {
  return { key, isCut: keyBytes > MAX_KEY_BYTES, database, slot };
}

function viewSlowCommand({ atMs, durationMicros, node, args, client, clientName }: SlowCommand): SlowCommandView {
  return {
    atMs,
    durationMs: durationMicros / 1000,
    node,
    args,
    client: clientName ? `${clientName} (${client})` : client,
  };
}
