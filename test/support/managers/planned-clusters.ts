/** Builds cluster states for tests of the move planner, and applies planned moves instantly. */

import type { TableSpec } from "../../../node/meta/api/manager-api.ts";
import type { ClusterState } from "../../../operator/manager/core/cluster-state.ts";
import { planState } from "../../../operator/manager/core/plan.ts";
import { recordStart } from "../../../operator/manager/core/registration.ts";
import { changeSlots } from "../../../operator/manager/core/slot-changes.ts";
import type { MoveView } from "../../../operator/manager/moves/core/move-layout.ts";
import { beginMoves, findMoving, finishMove } from "../../../operator/manager/moves/core/move-marks.ts";
import type { PlannedMove } from "../../../operator/manager/moves/core/table-balance.ts";
import { clusterWith, planContext, registerRequest, withTable } from "./cluster-states.ts";

export const ALL_WELL: MoveView = {
  isUp: () => true,
  roomOf: () => Number.POSITIVE_INFINITY,
  overflowsOf: () => [],
  loadsOf: () => undefined,
  isExcludedTarget: () => false,
  isPinned: () => false,
};

export function placedCluster(zones: readonly string[], tables: readonly Partial<TableSpec>[]): ClusterState {
  const declared = tables.reduce((state: ClusterState, spec, i) => withTable(state, `t${i}`, spec), clusterWith(zones));
  return planState(declared, planContext({ nowMs: 1e6 }));
}

export function withNodes(state: ClusterState, zones: readonly string[]): ClusterState {
  return zones.reduce((grown, zone) => recordStart(grown, registerRequest(grown.nodes.size, { zone })), state);
}

export function withMove(state: ClusterState, move: PlannedMove): ClusterState {
  const begun = beginMoves(state, [move]);
  return changeSlots(begun, findMoving(begun), ({ slot }) => {
    const { term, leader, replicas } = finishMove(slot);
    return { term, leader: Math.max(0, leader), replicas: replicas.map(({ id, node }) => ({ id, node })) };
  });
}
