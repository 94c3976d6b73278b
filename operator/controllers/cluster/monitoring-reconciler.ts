/**
 * Applies the objects of `spec.monitoring`, and deletes them when their field is switched off.
 * A failure appears in the condition `MonitoringApplied`, and never stops the reconcile.
 * ServiceMonitors and PrometheusRules are read by name instead of being watched.
 * So their CRDs and RBAC permissions are needed only if a cluster uses them. Other clusters cause no API request.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { MonitoringStatus } from "../../api/v1alpha1/cluster/monitoring.ts";
import { statusOf } from "../../kube/api-error.ts";
import type { ChildCall } from "../../kube/child-writer.ts";
import { controllerUidOf } from "../../kube/core/api-object.ts";
import { ObjectStore } from "../../kube/object-store.ts";
import { inheritedOf } from "../../resources/inherited-metadata.ts";
import { type MonitoringChild, monitoringChildren } from "../../resources/monitoring/monitoring-children.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import type { NamespaceCaches } from "../caches.ts";
import { ownerOf, refusalOf } from "../child-applier.ts";
import type { ClusterObservation } from "../core/cluster-observation.ts";
import type { Why } from "../core/conditions.ts";
import type { OperatorSettings } from "../core/settings.ts";
import { isRightMissing } from "../forbidden.ts";
import type { MonitoringFacts } from "../status/core/monitoring-status.ts";

export interface MonitoringDeps {
  readonly runtime: Pick<OperatorRuntime, "children" | "reader">;
  readonly caches: { of(namespace: string): Pick<NamespaceCaches, "children"> };
  readonly settings: Pick<OperatorSettings, "monitoring" | "runbookBaseUrl">;
  readonly clock: Clock;
}

type Cluster = Pick<ClusterObservation, "live" | "spec" | "hasStandbys">;

/** How often the monitoring objects are checked while the spec is unchanged. The cluster itself is reconciled every few seconds. */
export const MONITORING_POLL_MS = 30_000;
const FAULT_RETRY_MS = 10_000;
/** The request timeout. The admission webhook for PrometheusRules may hang, which would delay the cluster's status. */
const TIMEOUT_MS = 5000;

interface Checked {
  readonly uid: string | undefined;
  readonly generation: number | undefined;
  readonly dueMs: number;
  readonly facts: MonitoringFacts;
}

interface Outcome {
  /** Whether the monitoring object may exist, owned by this cluster, after the attempt to apply or delete it. */
  readonly mayExist: boolean;
  readonly fault?: Why;
}

export class MonitoringReconciler {
  readonly #deps: MonitoringDeps;
  #checked: Checked | undefined;

  constructor(deps: MonitoringDeps) {
    this.#deps = deps;
  }

  /** Applies or deletes the monitoring objects if a check is due. API errors are returned as faults, not thrown. */
  async ensure(cluster: Cluster, signal: AbortSignal): Promise<MonitoringFacts | undefined> {
    const { live } = cluster;
    // Create no monitoring object until the cluster id is stored in the status.
    if (live.status?.clusterID === undefined) return undefined;
    const { clock } = this.#deps;
    const { uid, generation } = live.metadata;
    const last = this.#checked?.uid === uid ? this.#checked : undefined;
    if (last && last.generation === generation && clock.monotonicMs() < last.dueMs) return last.facts;
    // Include the object names from the last check, which may not have reached the status yet.
    const facts = await this.#check(cluster, { ...live.status.monitoring, ...last?.facts.names }, signal);
    const dueMs = clock.monotonicMs() + (facts.faults.length > 0 ? FAULT_RETRY_MS : MONITORING_POLL_MS);
    this.#checked = { uid, generation, dueMs, facts };
    return facts;
  }

  async #check(
    { live, spec, hasStandbys }: Cluster,
    known: MonitoringStatus,
    signal: AbortSignal,
  ): Promise<MonitoringFacts> {
    const { namespace = "", name = "" } = live.metadata;
    const { caches, settings } = this.#deps;
    const names: MonitoringStatus = {};
    const applied: string[] = [];
    const faults: Why[] = [];
    const cluster = { namespace, name, spec: withOperatorMonitoring(spec, settings.monitoring), hasStandbys };
    for (const child of monitoringChildren(cluster, settings.runbookBaseUrl ?? "")) {
      const { resource, statusField } = child;
      // A resource without a cache gets an empty store. Every read then misses, and goes to the API server.
      const store = caches.of(namespace).children.get(resource.plural) ?? new ObjectStore();
      const cached = store.get(namespace, child.name);
      const isKnown = statusField ? known[statusField] !== undefined : cached !== undefined;
      if (!child.build && !isKnown) continue;
      const call = {
        owner: ownerOf(live),
        resource,
        store,
        inherited: inheritedOf(spec),
        signal,
        timeoutMs: TIMEOUT_MS,
      };
      const { mayExist, fault } = await this.#settle(child, namespace, call).catch((error: unknown) => {
        if (!(error instanceof OperatingError)) throw error;
        return describeFailure(error, child, isKnown);
      });
      if (mayExist && statusField) names[statusField] = child.name;
      const isOfOperator = child.build !== undefined && !spec.monitoring[child.field];
      const origin = isOfOperator ? "chart value monitoring.perCluster" : `spec.monitoring.${child.field}`;
      if (fault) faults.push({ ...fault, message: `${origin}: ${fault.message}` });
      else if (child.build) applied.push(`${resource.kind} ${child.name}`);
    }
    return { names, applied, faults };
  }

  async #settle({ name, build }: MonitoringChild, namespace: string, call: ChildCall): Promise<Outcome> {
    const { children, reader } = this.#deps.runtime;
    if (!build) {
      const found = await reader.read({ namespace, name }, call);
      const isOurs = found && controllerUidOf(found) === call.owner.uid;
      if (isOurs && found.metadata.deletionTimestamp === undefined) await children.remove(found, call);
      return { mayExist: false };
    }
    const result = await children.apply(build(), call);
    if ("object" in result) return { mayExist: true };
    if (result.kind === "FieldConflict") {
      return { mayExist: false, fault: { reason: "FieldConflict", message: result.message } };
    }
    const message = `${call.resource.kind} ${name} is being deleted`;
    return { mayExist: true, fault: { reason: "Terminating", message } };
  }
}

function withOperatorMonitoring(spec: Cluster["spec"], forAll: OperatorSettings["monitoring"]): Cluster["spec"] {
  const serviceMonitor = forAll?.serviceMonitor || spec.monitoring.serviceMonitor;
  const prometheusRule = forAll?.prometheusRule || spec.monitoring.prometheusRule;
  return { ...spec, monitoring: { ...spec.monitoring, serviceMonitor, prometheusRule } };
}

function describeFailure(error: OperatingError, { resource, statusField }: MonitoringChild, isKnown: boolean): Outcome {
  if (statusField && statusOf(error) === 404) {
    const message = `the CustomResourceDefinition ${resource.plural}.${resource.group} is not installed: install the Prometheus operator, or switch the field off`;
    return { mayExist: false, fault: { reason: "DefinitionMissing", message } };
  }
  const refusal = refusalOf(error);
  // The API server did not clearly refuse the request, so the object may have been created.
  if (!refusal) return { mayExist: true, fault: { reason: "Failed", message: messageOf(error) } };
  const remedy = statusField && isRightMissing(error) ? "; set the chart value rbac.monitoring to true" : "";
  return { mayExist: isKnown, fault: { reason: refusal.reason, message: `${refusal.message}${remedy}` } };
}
