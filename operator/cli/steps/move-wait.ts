/** Waits for replica moves, reports their progress, and detects when they are blocked. */

import { type Clock, delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { StatusReply } from "../../../node/meta/api/manager-api.ts";
import type { Blocker, MoveSummary } from "../../../node/meta/api/moves-api.ts";
import { type StepDeps, untilAnswered } from "./at-epoch.ts";

export const MOVES_POLL_MS = 250;
/** A command stops waiting for blocked moves after this long without progress. The time is enough for a node to restart. */
const STALL_MS = 20_000;

export function isAtRest({ running, pending }: MoveSummary): boolean {
  return running + pending === 0;
}

export function describeMoves(moves: MoveSummary): string {
  const { percent, running, pending, bytes } = moves;
  if (!isAtRest(moves))
    return `${percent} % done, ${running} running, ${pending} to come, ${formatBytes(bytes)} to copy`;
  if (moves.obstacles.length > 0) return "none can run";
  return moves.isBalanced
    ? "none, the replicas are spread evenly"
    : "none, but `pika rebalance` would even out the nodes";
}

/**
 * Decides when a command stops waiting for blocked replica moves. It gives up in two cases:
 * - There has been no progress for STALL_MS.
 * - Only blocked moves are left. This rule does not apply if the only blockers are nodes that are down (`NodeAway`), since those
 *   may come back.
 */
export class MoveStall {
  readonly #clock: Clock;
  #seen = "";
  #sinceMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * If the replica moves have stalled, returns a message with one line for each blocker.
   * Otherwise returns undefined, and the caller should keep waiting.
   * Blockers for which `matter` returns false are ignored.
   */
  explain(moves: MoveSummary, matter: (blocker: Blocker) => boolean): string | undefined {
    const blockers = moves.obstacles.filter(matter);
    const seen = [moves.running, moves.pending, moves.bytes, blockers.length].join();
    if (seen !== this.#seen) this.#sinceMs = this.#clock.monotonicMs();
    this.#seen = seen;
    const isFinal = isAtRest(moves) && blockers.some(({ reason }) => reason !== "NodeAway");
    const isOver = isFinal || this.#clock.monotonicMs() - this.#sinceMs >= STALL_MS;
    return isOver && blockers.length > 0 ? blockers.map(({ text }) => text).join("\n") : undefined;
  }
}

interface Goal {
  isReached(moves: MoveSummary): boolean | Promise<boolean>;
  readonly isBlockedBy: (blocker: Blocker) => boolean;
}

/** Shows progress until the goal is reached. @throws OperatingError `MovesBlocked`, or the client's error. */
export async function awaitMoves(
  source: { status(): Promise<StatusReply> },
  goal: Goal,
  deps: StepDeps,
): Promise<void> {
  const moveStall = new MoveStall(deps.clock);
  const isDone = async () => {
    const { moves } = await source.status();
    if (moves === undefined) return false;
    if (await goal.isReached(moves)) return true;
    const why = moveStall.explain(moves, goal.isBlockedBy);
    if (why !== undefined) throw new OperatingError("MovesBlocked", why);
    deps.output.status(`moves: ${describeMoves(moves)}`);
    return false;
  };
  try {
    while (!(await untilAnswered(deps, isDone, "ManagerUnavailable")))
      await delay(deps.clock, MOVES_POLL_MS, deps.signal);
  } finally {
    deps.output.status("");
  }
}
