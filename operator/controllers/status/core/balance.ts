/**
 * Builds the conditions `Balanced` and `Placed`, which describe where replicas are and how they move. Pure.
 * Their messages omit counts that change with each move, because every poll would then write the status.
 */

import type { TableReply } from "../../../../node/meta/api/manager-api.ts";
import type { Blocker as MoveBlocker, MoveSummary } from "../../../../node/meta/api/moves-api.ts";
import { CAPACITY_BLOCKERS } from "../../../diagnosis/rules/placement.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { type LeadingManager, SETTLING } from "../../core/cluster-observation.ts";
import { makeCondition, type Why } from "../../core/conditions.ts";
import { findingsOfCondition, formatFindings, type Health } from "../../core/health/health.ts";
import { reportedReason } from "../../core/reasons/reported-reason.ts";
import { BLOCKED_RETRY_MS, type Blocker, retry } from "../../core/task.ts";

const MAX_LISTED = 3;

export function isMoving(moves: MoveSummary | undefined): boolean {
  return moves !== undefined && moves.running + moves.pending > 0;
}

export function judgeBlockers(blockers: readonly MoveBlocker[]): Blocker | undefined {
  if (blockers.length === 0) return undefined;
  const more = blockers.length > MAX_LISTED ? [`\`pika status\` has ${blockers.length - MAX_LISTED} more`] : [];
  const message = [...blockers.slice(0, MAX_LISTED).map(({ text }) => text), ...more].join("; ");
  return blockers.some(({ reason }) => CAPACITY_BLOCKERS.has(reason))
    ? retry("InsufficientCapacity", message, BLOCKED_RETRY_MS)
    : retry("MoveBlocked", message, BLOCKED_RETRY_MS);
}

export function judgeBalanced(manager: LeadingManager, health: Health): Condition {
  const { moves } = manager.status;
  if (moves === undefined) {
    return makeCondition("Balanced", "Unknown", {
      reason: SETTLING,
      message: "the manager has not planned moves yet",
    });
  }
  const findings = findingsOfCondition(health, "Balanced");
  const found = findings[0] && { reason: reportedReason(findings[0].reason), message: formatFindings(findings) };
  const skew = found ?? findUnmoved(manager, moves);
  const even: Why = { reason: "Balanced", message: "every node holds and leads its share, as far as the tables allow" };
  return makeCondition("Balanced", skew === undefined, skew ?? even);
}

function findUnmoved({ nodes }: LeadingManager, moves: MoveSummary): Why | undefined {
  if (isMoving(moves)) return { reason: "Moving", message: `replicas are moving: ${moves.percent} % done` };
  const relieved = nodes.find(({ state, isRelieved }) => state === "active" && isRelieved)?.name;
  if (relieved === undefined) return undefined;
  const message = `the leaders of ${relieved} are evicted until its next start, or until \`pika handover ${relieved} --undo\``;
  return { reason: "LeadersUneven", message };
}

/** Returns a blocker while the table's replicas do not yet satisfy `placement` or `leaders: Together`. */
export function findUnplaced(known: TableReply, moves: MoveSummary | undefined): Blocker | undefined {
  if (known.spec.placement && known.misplaced === undefined)
    return retry("WaitingForNodes", "the table has not been placed on nodes yet");
  const blockers = moves?.obstacles.filter(({ table = known.name }) => table === known.name) ?? [];
  if (known.misplaced || known.isTogether === false) {
    const message = known.misplaced
      ? "replicas are moving to the nodes that spec.placement allows"
      : "the slots do not have the same nodes and one leader yet";
    return judgeBlockers(blockers) ?? retry("Moving", message);
  }
  const lacks = blockers.filter(
    ({ reason }) => reason === "TooFewZones" || (reason === "TooFewNodes" && !known.isReady),
  );
  return known.spec.placement && judgeBlockers(lacks);
}

/** Builds the `Placed` condition. Only a table with `placement` or `leaders: Together` has it. */
export function judgePlaced(known: TableReply, moves: MoveSummary | undefined): Condition[] {
  if (known.spec.placement === undefined && known.isTogether === undefined) return [];
  const why = findUnplaced(known, moves);
  const placed: Why = { reason: "Placed", message: "the slots are where spec.placement and spec.leaders want them" };
  return [makeCondition("Placed", why === undefined, why ?? placed)];
}
