/** Finds the slots that a node's restart would stop for long, because all their successors have much log to replay. Pure. */

import type { RestartSafetyReply } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import type { ClusterState, Observations } from "../../core/cluster-state.ts";
import { isReplicaInSync } from "../../core/plan.ts";
import { slotsLedBy } from "../../core/slot-changes.ts";
import { commonNodes, groupSlots } from "../../core/together.ts";
import { hasLongBacklogOn, replayMsOn } from "../../failover/core/backlogs.ts";

/** Returns undefined if the node leads no such slot. A slot without any successor is left to `judgeRestart`. */
export function findSlowSuccessors(
  state: ClusterState,
  leader: NodeId,
  observed: Observations,
): RestartSafetyReply["slowSuccessors"] {
  let [slots, replayMs] = [0, 0];
  for (const group of groupSlots(state, slotsLedBy(state, leader))) {
    const successors = commonNodes(group, ({ slot }) =>
      slot.replicas.filter((one) => one.node !== leader && !one.isLearner && isReplicaInSync(one, observed)),
    );
    if (successors.length === 0 || !successors.every((node) => hasLongBacklogOn(node, group, observed))) continue;
    slots += group.length;
    replayMs = Math.max(replayMs, Math.min(...successors.map((node) => replayMsOn(node, group, observed))));
  }
  return slots === 0 ? undefined : { slots, replayMs };
}
