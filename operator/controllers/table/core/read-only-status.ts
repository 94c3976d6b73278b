/** Builds a PikaTable's `ReadOnly` condition, which says whether `spec.readOnly` has taken effect. Pure. */

import { describeReadOnly } from "../../../../node/meta/tables/read-only.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { makeCondition } from "../../core/conditions.ts";
import type { TablePlan } from "./plan-table.ts";
import { isOwn } from "./plan-users.ts";
import type { TableObservation } from "./table-observation.ts";

export const READ_ONLY = "ReadOnly";

/**
 * Builds the `ReadOnly` condition, present while `spec.readOnly` is set.
 * Its `observedGeneration` keeps `kubectl wait` from accepting the result for an earlier spec.
 */
export function judgeReadOnly(observation: TableObservation, plan: TablePlan): Condition[] {
  if (!observation.spec.readOnly) return [];
  return [{ ...describeCondition(observation, plan), observedGeneration: observation.live.metadata.generation ?? 0 }];
}

function describeCondition(observation: TableObservation, { known, blocker }: TablePlan): Condition {
  const { live, manager } = observation;
  const before = live.status?.conditions?.find(({ type }) => type === READ_ONLY);
  // Keep `ReadOnly=True` while no manager answers, because the nodes enforce `readOnly` without one.
  // The stored condition cannot be outdated, since the operator removes it before it makes the table writable again.
  if (manager.kind === "Unavailable" && before?.status === "True") return before;
  // Report `ReadOnly=True` only once the managers have the PikaTable's current generation.
  // Until then, they could still accept a delayed request from an earlier generation, which switches `readOnly` off.
  const isSettled = before?.status === "True" || (known?.generation ?? 0) >= (live.metadata.generation ?? 0);
  const status = isOwn(observation, known) && isSettled && known.spec.readOnly ? known.readOnly : undefined;
  if (status === undefined) {
    const message = `the managers have not accepted readOnly: ${blocker?.message ?? "the cluster is suspended"}`;
    return makeCondition(READ_ONLY, false, { reason: "NotAccepted", message });
  }
  if (status.state !== "Enforced")
    return makeCondition(READ_ONLY, false, { reason: "WaitingForNodes", message: describeReadOnly(status) });
  const message = "all nodes refuse writes, and every replica has the earlier ones";
  return makeCondition(READ_ONLY, true, { reason: "WritesRefused", message });
}
