/** Decides which planned moves may start, and which wait for the user to allow them. Pure. */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { Blocker } from "../../../../node/meta/api/moves-api.ts";
import { type ClusterState, placementOf } from "../../core/cluster-state.ts";
import { findStale, nameDeclaration } from "../../recovery/core/stale-declarations.ts";
import { listNames } from "./plan-moves.ts";
import type { PlannedMove } from "./table-balance.ts";

export function holdMoves(
  state: ClusterState,
  moves: readonly PlannedMove[],
): { readonly due: readonly PlannedMove[]; readonly obstacles: readonly Blocker[] } {
  const { wish, stale } = state.settings.moves ?? {};
  if (wish === "cancel") {
    const text = `${countOf(countSlots(moves), "move was", "moves were")} cancelled: \`pika rebalance\` restarts them`;
    return {
      due: [],
      obstacles: moves.length === 0 ? [] : [{ reason: "Cancelled", text, nodes: keptBy(state, moves) }],
    };
  }
  const isEvening = wish === "rebalance" || placementOf(state.settings).rebalance === "Automatic";
  const wanted = moves.filter(({ isNeeded }) => isNeeded || isEvening);
  if (stale === undefined) return { due: wanted, obstacles: [] };
  const staleOf = findStale(state);
  const { held = [], due = [] } = Object.groupBy(wanted, ({ table }) => (staleOf(table).length > 0 ? "held" : "due"));
  if (held.length === 0) return { due, obstacles: [] };
  const declarations = new Set([...new Set(held.map(({ table }) => table))].flatMap(staleOf));
  const names = listNames([...declarations].map((one) => nameDeclaration(state, one)));
  const text = `${countOf(countSlots(held), "move waits", "moves wait")} because the metadata were restored from a backup: declare again (${names}), or run \`pika rebalance\``;
  return { due, obstacles: [{ reason: "Restored", text, nodes: keptBy(state, held) }] };
}

function countSlots(moves: readonly PlannedMove[]): number {
  return moves.reduce((sum, { slotCount }) => sum + slotCount, 0);
}

/** Returns the names of the source nodes of the mandatory `moves`. They keep their replicas while these moves are held back. */
function keptBy(state: ClusterState, moves: readonly PlannedMove[]): string[] {
  const kept = new Set(moves.filter(({ isNeeded }) => isNeeded).map(({ from }) => from));
  return [...kept].flatMap((node) => state.nodes.get(node)?.node.name ?? []);
}
