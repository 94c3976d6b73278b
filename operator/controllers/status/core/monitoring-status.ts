/** Builds a PikaCluster's `status.monitoring` and its `MonitoringApplied` condition. Neither affects `Ready`. Pure. */

import type { MonitoringStatus } from "../../../api/v1alpha1/cluster/monitoring.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { makeCondition, type Why } from "../../core/conditions.ts";

export const MONITORING_APPLIED = "MonitoringApplied";

export interface MonitoringFacts {
  /**
   * The names of the ServiceMonitor and PrometheusRule that may exist.
   * The operator does not watch these kinds, so it needs the names to delete the objects later.
   */
  readonly names: MonitoringStatus;
  /** The monitoring objects that match the spec, each as `Kind name`. */
  readonly applied: readonly string[];
  readonly faults: readonly Why[];
}

export function monitoringPartOf(facts: MonitoringFacts | undefined): { monitoring?: MonitoringStatus } {
  return facts && Object.keys(facts.names).length > 0 ? { monitoring: facts.names } : {};
}

/** Builds the `MonitoringApplied` condition. It is absent if the cluster neither has nor wants monitoring objects. */
export function monitoringConditions(facts: MonitoringFacts | undefined): Condition[] {
  const { applied = [], faults = [] } = facts ?? {};
  const [first] = faults;
  if (first) {
    const message = faults.map((fault) => fault.message).join("\n");
    return [makeCondition("MonitoringApplied", false, { reason: first.reason, message })];
  }
  if (applied.length === 0) return [];
  const message = `the operator maintains ${applied.join(", ")}`;
  return [makeCondition("MonitoringApplied", true, { reason: "Applied", message })];
}
