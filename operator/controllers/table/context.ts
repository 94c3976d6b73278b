/** The context that a PikaTable's reconcile steps share, and the predicates that decide which steps run. */

import { objectKey } from "../../kube/core/api-object.ts";
import type { SecretReader } from "../../kube/secret-reader.ts";
import type { DeliveryReport } from "../delivery/core/delivery-status.ts";
import { findForbiddenClusters } from "../forbidden.ts";
import type { Step, StepContext } from "../step-runner.ts";
import type { TablePlan } from "./core/plan-table.ts";
import { clusterNameOf, type LiveTable, type TableObservation, type TableSpec } from "./core/table-observation.ts";
import type { TableChildDeps } from "./table-children.ts";

export interface TableContext extends StepContext {
  live: LiveTable;
  spec?: TableSpec;
  /** Whether the cached poll of the managers predates our last request for this table. */
  isPollStale?: boolean;
  /** The state of the Secrets of `deliverTo`. Undefined if the PikaTable neither lists nor records any. */
  deliveries?: DeliveryReport;
  /** Returns the reader of a namespace's Secrets, if a watch keeps it current. */
  readonly watchedSecrets: (namespace: string) => SecretReader | undefined;
}

/** The context after `parseSpec`. */
export type ParsedTable = TableContext & { readonly spec: TableSpec };

/** The context after `observeAndPlan`. */
export interface PlannedTable extends ParsedTable {
  readonly observation: TableObservation;
  plan: TablePlan;
  /** Whether this reconcile has sent the spec to the managers, even if they refused it. */
  isSent?: boolean;
}

export const hasSpec = (context: TableContext): context is ParsedTable => context.spec !== undefined;

export const isPlanned = (context: TableContext): context is PlannedTable => "plan" in context;

export const isBeingDeleted = ({ live }: TableContext): boolean => live.metadata.deletionTimestamp !== undefined;

/**
 * Whether the table's PikaCluster is missing or being deleted.
 * If the operator may not list PikaClusters, a missing one does not count, because it may still exist.
 */
export function isClusterGone({ live, caches }: TableContext): boolean {
  const cluster = caches.clusters.byKey(clusterKeyOf(live));
  return cluster ? cluster.metadata.deletionTimestamp !== undefined : !findForbiddenClusters(caches);
}

/** Returns `namespace/name` of the table's PikaCluster, even if the rest of the spec is invalid. */
export function clusterKeyOf(live: LiveTable): string {
  return objectKey(live.metadata.namespace, clusterNameOf(live));
}

/**
 * Turns `ensure` into a reconcile step. `ensure` writes some of the objects that the PikaTable owns, such as its restore Job.
 * It returns the plan with their state and any blocker added, and that result replaces `context.plan`.
 */
export function amendPlan(
  ensure: (observation: TableObservation, plan: TablePlan, deps: TableChildDeps) => Promise<TablePlan>,
): Step<PlannedTable> {
  return async (context) => {
    const deps = { ...context, omitsUserIds: context.settings.omitsUserIds };
    context.plan = await ensure(context.observation, context.plan, deps);
  };
}
