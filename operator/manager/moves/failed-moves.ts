/** The moves that were given up, so that they are reported and not tried again and again. In memory only. */

import type { Blocker } from "../../../node/meta/api/moves-api.ts";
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
/** A target that has gained room is tried again after this time. It doubles with each such retry. */
const FIRST_RETRY_MS = 30_000;

interface Failures {
  /** The latest first. */
  readonly moves: readonly FailedMove[];
  /** With more room than this, the target may succeed. */
  readonly enoughRoomBytes: number;
}

export class FailedMoves {
  count = 0;
  readonly #byTarget = new Map<NodeId, Failures>();
  /** The last early retry of each target, and the wait before its next one. */
  readonly #retries = new Map<NodeId, { readonly atMs: number; readonly waitMs: number }>();

  /** @param enoughRoomBytes the target's room at the failure, plus the size of the slot. */
  add(move: FailedMove, enoughRoomBytes: number): void {
    this.count++;
    const moves = [move, ...(this.#byTarget.get(move.to)?.moves ?? [])].slice(0, MAX_FAILURES);
    this.#byTarget.set(move.to, { moves, enoughRoomBytes });
  }

  clear(): void {
    this.#byTarget.clear();
    this.#retries.clear();
  }

  /** Forgets failures that are old, that concern what no longer exists, or whose target has gained room. */
  forgetOld(state: ClusterState, nowMs: number, roomOf: (node: NodeId) => number): void {
    const stateOf = (node: NodeId) => state.nodes.get(node)?.node.state ?? "retired";
    const isOver = ({ atMs, table, from }: FailedMove) =>
      nowMs - atMs >= REMEMBER_MS || !state.tables.has(table) || stateOf(from) === "retired";
    for (const [to, { atMs }] of this.#retries) if (nowMs - atMs >= 2 * REMEMBER_MS) this.#retries.delete(to);
    for (const [to, { moves, enoughRoomBytes }] of this.#byTarget) {
      const waitMs = this.#retries.get(to)?.waitMs ?? FIRST_RETRY_MS;
      const roomBytes = roomOf(to);
      const hasGainedRoom = Number.isFinite(roomBytes) && roomBytes > enoughRoomBytes;
      if (moves.every(isOver) || stateOf(to) !== "active") this.#byTarget.delete(to);
      else if (hasGainedRoom && moves.every(({ atMs }) => nowMs - atMs >= waitMs)) {
        this.#byTarget.delete(to);
        this.#retries.set(to, { atMs: nowMs, waitMs: 2 * waitMs });
      }
    }
  }

  isShunned(table: TableId, slot: number, to: NodeId): boolean {
    const moves = this.#byTarget.get(to)?.moves;
    return (
      moves !== undefined &&
      (moves.length === MAX_FAILURES || moves.some((move) => move.table === table && move.slot === slot))
    );
  }

  /** The latest for each target. */
  explain(state: ClusterState): Blocker[] {
    return [...this.#byTarget.values()]
      .flatMap(({ moves }) => moves.slice(0, 1))
      .map(({ slot, reason, ...move }) => {
        const [from = "", to] = [move.from, move.to].map((node) => state.nodes.get(node)?.node.name);
        const table = state.tables.get(move.table)?.table.name;
        const text = `the move of ${table ?? move.table}/${slot} from ${from} to ${to} has failed (${reason}) and is retried in an hour: fix the cause and run \`pika rebalance\``;
        return { reason: "MoveFailed", text, table, nodes: [] };
      });
  }
}
