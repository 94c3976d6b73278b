/** The steps that read a PikaTable's current state and plan its changes. */

import { sha256 } from "../../../../node/base/auth/mac.ts";
import { BY_CLUSTER } from "../../caches.ts";
import { findForbiddenClusters } from "../../forbidden.ts";
import type { StepResult } from "../../step-runner.ts";
import { clusterKeyOf, type ParsedTable, type PlannedTable, type TableContext } from "../context.ts";
import { planTable } from "../core/plan-table.ts";
import type { TableObservation, TableSpec } from "../core/table-observation.ts";
import { withGeneratedPassword } from "../generated-password.ts";
import { pollManagers, tableCaller } from "../manager-calls.ts";
import { listForeignBindings, readPasswordSecrets } from "../password-secrets.ts";

/** Asks for another reconcile if the cached poll of the managers predates our last request for this table. */
export function awaitFreshPoll(context: TableContext): StepResult {
  const behindMs = context.poller.behindMs(tableCaller(context.live));
  context.isPollStale = behindMs !== 0;
  if (context.isPollStale) context.outcome.requeue(behindMs);
}

export const isPollStale = (context: TableContext): boolean => context.isPollStale === true;

/**
 * Adds `observation` and `plan` to the context. It first writes a new table's generated password, which the plan needs.
 * Returns a blocker if RBAC forbids the operator to list PikaClusters.
 */
export async function observeAndPlan(context: ParsedTable): Promise<StepResult> {
  const forbidden = findForbiddenClusters(context.caches);
  if (forbidden) return forbidden;
  const observation = await withGeneratedPassword(await observeTable(context, context.spec), context, true);
  Object.assign(context, { ...context, observation, plan: planTable(observation, sha256) } satisfies PlannedTable);
}

export async function observeTable(context: TableContext, spec: TableSpec): Promise<TableObservation> {
  const { live, caches, clock, settings, signal } = context;
  const { namespace = "" } = live.metadata;
  const cluster = caches.clusters.byKey(clusterKeyOf(live));
  const secrets = await readPasswordSecrets(spec, (name) => caches.secrets.read(namespace, name, { signal }));
  const siblings = caches.tables.byIndex(BY_CLUSTER, clusterKeyOf(live));
  const manager = await pollManagers(context, cluster);
  return {
    live,
    spec,
    cluster,
    siblings,
    ...secrets,
    foreignBindings: listForeignBindings(live, spec, caches),
    manager,
    clusterDomain: settings.clusterDomain,
    nowMs: clock.wallMs(),
  };
}
