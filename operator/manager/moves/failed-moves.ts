/** Remembers the moves that have failed, in order to report them and to avoid retrying them endlessly. In memory only. */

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

/** A move is abandoned after this many failures with the same cause. A node stops being a target after this many abandoned moves. */
export const MAX_FAILURES = 3;
const REMEMBER_MS = 60 * 60 * 1000;
/**
 * Failed moves are retried early if their target node gains disk space.
 * This is the initial backoff between such retries, and it doubles each time.
 */
const FIRST_RETRY_MS = 30_000;

interface Failures {
  /** The failed moves to one target, newest first. */
  readonly moves: readonly FailedMove[];
  /** Once the target node has more free disk space than this, moves to it are retried without waiting for the usual delay. */
  readonly enoughRoomBytes: number;
}

export class FailedMoves {
  count = 0;
  readonly #byTarget = new Map<NodeId, Failures>();
  /**
   * Failed moves are retried early if their target node gains disk space.
   * For each target, this holds the time of the last such retry, and the wait before the next.
   */
  readonly #retries = new Map<NodeId, { readonly atMs: number; readonly waitMs: number }>();

  /**
   * Records a failed move.
   * @param enoughRoomBytes the target's free space at the failure, plus the size of the slot.
   * With more free space than this, the target is retried early.
   */
  add(move: FailedMove, enoughRoomBytes: number): void {
    this.count++;
    const moves = [move, ...(this.#byTarget.get(move.to)?.moves ?? [])].slice(0, MAX_FAILURES);
    this.#byTarget.set(move.to, { moves, enoughRoomBytes });
  }

  clear(): void {
    this.#byTarget.clear();
    this.#retries.clear();
  }

  /**
   * Forgets the failed moves to a target node in any of these cases:
   * - the target is no longer active;
   * - the target has gained disk space;
   * - all its failures are obsolete, because they have expired, or their table or source node is gone.
   */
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

  isExcludedTarget(table: TableId, slot: number, to: NodeId): boolean {
    const moves = this.#byTarget.get(to)?.moves;
    return (
      moves !== undefined &&
      (moves.length === MAX_FAILURES || moves.some((move) => move.table === table && move.slot === slot))
    );
  }

  /** Reports the latest failed move to each target as a blocker. */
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
