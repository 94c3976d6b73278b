/** The condition for wrong clocks, and for slots whose time is ahead of the clock. Pure. */

import { findClockFaults } from "../../api/v1alpha1/clock-faults.ts";
import type { Condition } from "../../kube/core/status-change.ts";
import type { ClusterObservation } from "./cluster-observation.ts";
import { makeCondition } from "./conditions.ts";

export const CLOCK_SKEWED = "ClockSkewed";

/** Present only while it is true. It stays while no manager answers, and until a new manager has heard the nodes. */
export function judgeClocks({ live, spec, manager }: ClusterObservation): Condition[] {
  if (manager.kind === "Away" || manager.status.isSettling) {
    return spec.suspend ? [] : (live.status?.conditions?.filter(({ type }) => type === CLOCK_SKEWED) ?? []);
  }
  const faults = findClockFaults(manager.nodes);
  const [first] = faults;
  if (first === undefined) return [];
  const message = faults.map((fault) => fault.message).join("\n");
  return [makeCondition(CLOCK_SKEWED, true, { reason: first.reason, message })];
}
