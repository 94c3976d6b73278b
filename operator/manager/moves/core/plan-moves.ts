/**
 * Plans the moves that satisfy the declared placement and balance the nodes,
 * and lists their blockers (docs/decisions/0032-moves.md#adding-and-removing-replicas). Pure.
 * A node that is down gets no replicas, and loses replicas only if the desired state requires it.
 */

import { present } from "../../../../node/base/assert.ts";
import { countOf } from "../../../../node/base/text/count-of.ts";
import { formatBytes } from "../../../../node/base/text/format-bytes.ts";
import { listSome } from "../../../../node/base/text/list-some.ts";
import type { Blocker } from "../../../../node/meta/api/moves-api.ts";
import type { ClusterState, TableRecord } from "../../core/cluster-state.ts";
import { isAllowed } from "../../core/table-nodes.ts";
import { at, Fleet, type MoveView, TableLayout } from "./move-layout.ts";
import { type PlannedMove, type Shortfall, TableBalance, TOTAL_SLACK } from "./table-balance.ts";

export interface MovePlan {
  /** The moves, in the order in which they should start. */
  readonly moves: readonly PlannedMove[];
  readonly obstacles: readonly Blocker[];
}

export function planMoves(state: ClusterState, view: MoveView): MovePlan {
  const fleet = new Fleet(state, view);
  const layouts = [...state.assignments].map(
    ([id, slots]) => new TableLayout(fleet, present(state.tables.get(id), "a table"), slots),
  );
  // Plan the `Together` tables first, because they move as a whole.
  // Single slots of other tables can then even out the remaining imbalance.
  layouts.sort((a, b) => b.slotsPerUnit - a.slotsPerUnit || a.record.table.id - b.record.table.id);
  const moves: PlannedMove[] = [];
  const obstacles = layouts.flatMap((layout) => {
    const balance = new TableBalance(fleet, layout, moves);
    balance.comply();
    // Do not balance a `Together` table while its slots are being gathered on the same nodes.
    // The next plan would undo those moves.
    if (!layout.isGathering) balance.even("table");
    return explain(fleet, layout.record, balance.shortfall);
  });
  for (const layout of layouts) {
    if (isEven(fleet)) break;
    if (!layout.isGathering) new TableBalance(fleet, layout, moves).even("all");
  }
  return {
    moves: [...moves.filter(({ isNeeded }) => isNeeded), ...moves.filter(({ isNeeded }) => !isNeeded)],
    obstacles,
  };
}

function isEven({ totals, nodes, isUp }: Fleet): boolean {
  const all = totals.filter((_, node) => isUp[node] && nodes[node]?.state === "active");
  return Math.max(...all) - Math.min(...all) < 1 + Math.max(1, TOTAL_SLACK * Math.max(...all));
}

function explain(fleet: Fleet, record: TableRecord, { stuck, full, lackingCount }: Shortfall): Blocker[] {
  const { name: table, replicas } = record.table;
  const allowed = fleet.nodes.filter((node) => isAllowed(record, node));
  const kept = [...stuck].filter(([node]) => fleet.node(node).state !== "retired");
  const nodes = kept.map(([node]) => fleet.node(node).name);
  const count = kept.reduce((sum, [, replicaCount]) => sum + replicaCount, 0);
  const staying = count === 0 ? "" : `, so ${countOf(count, "replica stays", "replicas stay")} on ${listNames(nodes)}`;
  const obstacles: Blocker[] = [];
  const say = (reason: string, text: string) =>
    obstacles.push({ reason, text: `table ${table}: ${text}`, table, nodes });
  const [firstFull] = full;
  if (allowed.length < replicas) {
    const ways = [
      "add nodes",
      ...(record.spec.placement ? ["widen its placement"] : []),
      ...(allowed.length > 0 ? ["lower its replicas"] : []),
    ];
    say(
      "TooFewNodes",
      `it wants ${countOf(replicas, "replica")} of each slot and may use ${allowed.length} of the nodes${staying}: ${ways.join(", or ")}`,
    );
  } else if (firstFull !== undefined) {
    const lack = explainRoom(fleet.node(firstFull[0]).name, at(fleet.rooms, firstFull[0]), firstFull[1]);
    const lacking =
      lackingCount === 0
        ? ""
        : `, ${count === 0 ? "so" : "and"} ${countOf(lackingCount, "slot lacks", "slots lack")} a replica`;
    say("NoRoom", `${lack}${staying}${lacking}: enlarge the volumes, or add nodes`);
  } else if (count > 0) {
    const ways = "start them, run `pika handover NODE --undo`, or add nodes";
    say(
      "NodeAway",
      `all possible targets are down, have their leaders evicted, or failed an earlier move${staying}: ${ways}`,
    );
  }
  const zoneCount = new Set(allowed.map(({ zone }) => zone)).size;
  const empty = record.spec.placement?.zones?.filter((zone) => !allowed.some((node) => node.zone === zone)) ?? [];
  if (empty.length > 0 && zoneCount < replicas) {
    const text = `table ${table}: its ${replicas} replicas share ${countOf(zoneCount, "zone")}, because it has no usable node in ${listNames(empty)}: add nodes there, or change placement.zones`;
    obstacles.push({ reason: "TooFewZones", text, table, nodes: [] });
  }
  return obstacles;
}

/** Describes a lack of disk space. Sizes are rounded to two digits, so that small changes of disk usage do not change the text. */
export function explainRoom(node: string, roomBytes: number, neededBytes: number): string {
  const rough = (bytes: number) =>
    formatBytes(2 ** 20 * Number(Math.ceil(Math.max(0, bytes) / 2 ** 20).toPrecision(2)));
  return `${node} has room for ${rough(roomBytes)}, and a move needs ${rough(neededBytes || 1)}`;
}

export function listNames(names: readonly string[]): string {
  return listSome(names, { max: 3 });
}
