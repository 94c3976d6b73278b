/** The context that a PikaCluster's reconcile steps share, and the predicates that decide which steps run. */

import { keyOf } from "../../kube/core/api-object.ts";
import type { ArchiverFacts } from "../backup/core/backup-status.ts";
import { OWNER_GONE } from "../child-applier.ts";
import type { LiveCluster } from "../core/cluster-observation.ts";
import type { ManagerConnections, ManagerPort } from "../manager-port.ts";
import type { ClusterMetrics } from "../status/cluster-metrics.ts";
import type { MonitoringFacts } from "../status/core/monitoring-status.ts";
import type { ReconcilerDeps, StepContext } from "../step-runner.ts";
import type { ClaimFacts } from "../volumes/core/volume-growth.ts";
import type { OrphanVolumes } from "../volumes/orphan-volumes.ts";
import type { ClusterMemory } from "./cluster-memory.ts";
import type { ClusterPlan, PlanInput } from "./core/plan-cluster.ts";
import { clusterCaller } from "./observer.ts";

export interface ClusterDeps extends ReconcilerDeps {
  readonly connections: ManagerConnections;
  readonly orphans: OrphanVolumes;
  readonly metrics: ClusterMetrics;
  /** Whether the operator may read Kubernetes Node objects. */
  readonly readsNodes: boolean;
}

export interface ClusterContext extends StepContext, Pick<ClusterDeps, "metrics"> {
  readonly live: LiveCluster;
  readonly memory: ClusterMemory;
  /** `spec.progressDeadlineSeconds` in ms, or 0 until the spec is parsed. */
  deadlineMs: number;
}

/** The context after `observeAndPlan`. Later steps fill in the optional fields. */
export interface PlannedCluster extends ClusterContext, PlanInput {
  /** The PikaCluster on which the plan is based. In its spec, each refused edit is replaced by the last accepted value. */
  readonly cluster: LiveCluster;
  readonly claims: ClaimFacts & { readonly refused: Set<string> };
  plan: ClusterPlan;
  areChildrenApplied?: boolean;
  archiver?: ArchiverFacts | undefined;
  monitoring?: MonitoringFacts | undefined;
}

export const isPlanned = (context: ClusterContext): context is PlannedCluster => "plan" in context;

export const isLeading = ({ runtime }: ClusterContext): boolean => runtime.isLeading;

/** Whether `applyChildren` has found that the PikaCluster is deleted. */
export const isGone = ({ outcome }: ClusterContext): boolean => outcome.blocker === OWNER_GONE;

/**
 * Whether the plan has a blueprint, which holds the resolved settings for building the cluster's child objects.
 * There is no blueprint until the spec is usable and the cluster id is stored. Without one, `plan.children` is incomplete.
 */
export const hasBlueprint = ({ plan }: PlannedCluster): boolean => plan.blueprint !== undefined;

/** Whether the cluster runs a version for which the operator builds no pods. Its plan has no blueprint. */
export const isVersionTooOld = ({ plan }: PlannedCluster): boolean => plan.tooOld !== undefined;

/**
 * Whether the plan has children to apply.
 * It has none if nothing may be written, for example because this operator sees an outdated spec.
 */
export const hasChildren = ({ plan }: PlannedCluster): boolean => plan.children.length > 0;

/** Returns a client of the cluster's managers, or undefined until the operator's credentials exist. */
export function connectManagers({ observer, observation }: PlannedCluster): ManagerPort | undefined {
  return observer.connect(observation.live, observation.spec, observation.clusterSecret);
}

/** Like `connectManagers`, but each write invalidates the cached poll, so that the next reconcile sees its effect. */
export function connectForWrites(context: PlannedCluster): ManagerPort | undefined {
  const port = connectManagers(context);
  return port && context.poller.trackWrites(port, clusterCaller(keyOf(context.live)));
}
