/** The moves that were given up, so that they are told and not tried again and again. In memory only. */

import type { Obstacle } from "../../../node/meta/api/moves-api.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { ClusterState } from "../core/cluster-state.ts";

export interface FailedMove {
  readonly table: TableId;
  readonly slot: number;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly reason: string;
  readonly atMs: number;
}

/** A move is given up after so many failures for one reason. A node to which so many moves were given up is sent no more. */
export const MAX_FAILURES = 3;
const REMEMBER_MS = 60 * 60 * 1000;

export class FailedMoves {
  count = 0;
  readonly #byTarget = new Map<NodeId, FailedMove[]>();

  add(move: FailedMove): void {
    this.count++;
    this.#byTarget.set(move.to, [move, ...(this.#byTarget.get(move.to) ?? [])].slice(0, MAX_FAILURES));
  }

  clear(): void {
    this.#byTarget.clear();
  }

  forgetOld(state: ClusterState, nowMs: number): void {
    for (const [to, moves] of this.#byTarget) {
      const isOver = moves.every(({ atMs, table }) => nowMs - atMs >= REMEMBER_MS || !state.tables.has(table));
      if (isOver || state.nodes.get(to)?.node.state !== "active") this.#byTarget.delete(to);
    }
  }

  isShunned(table: TableId, slot: number, to: NodeId): boolean {
    const moves = this.#byTarget.get(to);
    return (
      moves !== undefined &&
      (moves.length === MAX_FAILURES || moves.some((move) => move.table === table && move.slot === slot))
    );
  }

  /** The latest for each target. */
  explain(state: ClusterState): Obstacle[] {
    return [...this.#byTarget.values()]
      .flatMap((moves) => moves.slice(0, 1))
      .map(({ slot, reason, ...move }) => {
        const [from = "", to] = [move.from, move.to].map((node) => state.nodes.get(node)?.node.name);
        const table = state.tables.get(move.table)?.table.name;
        const text = `the move of ${table ?? move.table}/${slot} from ${from} to ${to} has failed (${reason}) and is retried in an hour: fix the cause and run \`pika rebalance\``;
        return { reason: "MoveFailed", text, table, nodes: [] };
      });
  }
}
