/** What a PikaTable's status says about `spec.readOnly`. Pure. */

import { describeReadOnly } from "../../../../node/meta/tables/read-only.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { makeCondition } from "../../core/conditions.ts";
import type { TablePlan } from "./plan-table.ts";
import { isOwn } from "./plan-users.ts";
import type { TableObservation } from "./table-observation.ts";

export const READ_ONLY = "ReadOnly";

/** Present while the spec asks for it. It names its generation, so that `kubectl wait` takes no answer to an earlier spec. */
export function judgeReadOnly(observation: TableObservation, plan: TablePlan): Condition[] {
  if (!observation.spec.readOnly) return [];
  return [{ ...describeCondition(observation, plan), observedGeneration: observation.live.metadata.generation ?? 0 }];
}

function describeCondition(observation: TableObservation, { known, blocker }: TablePlan): Condition {
  const { live, manager } = observation;
  const before = live.status?.conditions?.find(({ type }) => type === READ_ONLY);
  // The nodes need no manager for it, and the condition is removed before the managers are asked to lift it.
  if (manager.kind === "Unavailable" && before?.status === "True") return before;
  // If an earlier generation switched it off, that request may still reach managers that do not have this one.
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
