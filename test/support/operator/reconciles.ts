/**
 * Runs consecutive reconciles of a PikaCluster whose pods are all ready, without any I/O.
 * Each reconcile computes a plan and a status, and sees the status from the previous one.
 */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import { type ClusterPlan, planCluster } from "../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { ClusterObservation, ClusterStatus } from "../../../operator/controllers/core/cluster-observation.ts";
import type { OperatorSettings } from "../../../operator/controllers/core/settings.ts";
import { chooseBlocker } from "../../../operator/controllers/core/task.ts";
import { reportCluster, type StatusInput } from "../../../operator/controllers/status/core/cluster-status.ts";
import { eventsOfCluster } from "../../../operator/controllers/status/core/status-events.ts";
import type { TablePlan } from "../../../operator/controllers/table/core/plan-table.ts";
import type { TableObservation, TableStatus } from "../../../operator/controllers/table/core/table-observation.ts";
import { reportTable } from "../../../operator/controllers/table/core/table-status.ts";
import { type Condition, withTransitionTimes } from "../../../operator/kube/core/status-change.ts";
import { base64, hashPassword, observe, readyPods, settings, withFindings } from "./cluster-observations.ts";

const fresh = { clusterId: "f".repeat(32), clusterSecret: base64("new"), adminSecret: base64("new") };

export function clusterStatusOf(input: StatusInput): ClusterStatus {
  return reportCluster(input).status;
}

export function tableStatusOf(observation: TableObservation, plan: TablePlan): TableStatus {
  return reportTable(observation, plan).status;
}

export class Reconciles {
  status: ClusterStatus;
  plan: ClusterPlan | undefined;
  spec: object;
  settings: OperatorSettings = settings;
  #findings: readonly Finding[] = [];

  constructor(spec: object = {}) {
    this.spec = spec;
    this.status = observe(spec).live.status ?? {};
  }

  /** Reconciles once and returns the events, such as `Warning DiskFull`. */
  next(over: Partial<ClusterObservation>): string[] {
    const pods = [...readyPods("etcd", 3), ...readyPods("manager", 3), ...readyPods("node", 3)];
    const manager = over.manager && withFindings(over.manager, this.#findings);
    if (manager?.kind === "Leads") this.#findings = manager.status.findings;
    const seen = observe(this.spec, { pods, ...over, ...(manager && { manager }) });
    const before = this.status;
    const observation = { ...seen, live: { ...seen.live, status: before } };
    const { settings } = this;
    const plan = planCluster({ observation, settings, fresh, hashPassword });
    const { status, notices } = reportCluster({
      observation,
      plan,
      settings,
      blocker: chooseBlocker(plan.outcomes),
    });
    this.plan = plan;
    this.status = withTransitionTimes(before, status, seen.nowMs);
    return eventsOfCluster(before, status, notices).map(({ type, reason }) => `${type} ${reason}`);
  }

  /** Returns the status and reason of each of these conditions, such as `True Ready`. An absent condition gives undefined. */
  states(...types: string[]): (string | undefined)[] {
    return types.map((type) => this.#find(type)).map((found) => found && `${found.status} ${found.reason}`);
  }

  message(type: string): string | undefined {
    return this.#find(type)?.message;
  }

  #find(type: string): Condition | undefined {
    return this.status.conditions?.find((condition) => condition.type === type);
  }
}
