/** Reports blocked moves, and placements in which a single failure can take down several replicas or nodes. Pure. */

import { countOf } from "../../../node/base/text/count-of.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { listMajorities } from "../../../node/meta/api/machines-api.ts";
import type { RuleInput } from "../facts.ts";
import { makeFinding } from "../finding.ts";
import { isReason } from "../reasons.ts";

export const CAPACITY_BLOCKERS: ReadonlySet<string> = new Set(["TooFewNodes", "TooFewZones", "NoRoom"]);
const RESUMED_BY_REBALANCE: ReadonlySet<string> = new Set(["Cancelled", "MoveFailed", "Restored"]);
const REBALANCE = { kind: "rebalance" };

export function findMoveBlockers({ status: { moves } }: RuleInput): Finding[] {
  return (moves?.obstacles ?? []).map(({ reason, text, table, nodes }) =>
    makeFinding(CAPACITY_BLOCKERS.has(reason) ? "InsufficientCapacity" : "MoveBlocked", {
      ...(reason === "Cancelled" && nodes.length === 0 && { severity: "info" }),
      title: reason === "Cancelled" ? "Moves are cancelled" : `Moves${table ? ` of table ${table}` : ""} are blocked`,
      text,
      tables: table === undefined ? [] : [table],
      nodes,
      ...(RESUMED_BY_REBALANCE.has(reason) && { action: REBALANCE }),
    }),
  );
}

export function findUnevenNodes({ status: { moves } }: RuleInput): Finding[] {
  if (moves === undefined || moves.isBalanced || moves.running + moves.pending + moves.obstacles.length > 0) return [];
  return [
    makeFinding("RebalanceNeeded", {
      title: "Replicas are spread unevenly",
      text: "some nodes hold more replicas than others, and nothing moves",
      remedy: "`pika rebalance` evens out the nodes",
      action: REBALANCE,
    }),
  ];
}

export function findColocations({ status: { spread } }: RuleInput): Finding[] {
  const colocations = (spread?.colocations ?? []).map(({ reason, table, slots, text }) =>
    makeFinding(isReason(reason) ? reason : "SharedMachine", {
      title: `One failure can take all replicas of ${countOf(slots, "slot")} of table ${table}`,
      text,
      tables: [table],
      slots,
    }),
  );
  const majorities = listMajorities(spread).map(({ kind, place, text }) =>
    makeFinding(kind === "machine" ? "MajorityOnOneMachine" : "MajorityInOneZone", {
      title: `Most nodes run ${place}`,
      text,
    }),
  );
  return [...colocations, ...majorities];
}
