/**
 * Runs the replicator Deployment for a PikaTable with `spec.replicaOf`.
 * The replicator stops when the table is promoted or its cluster is suspended.
 *
 * If the archive's Secrets or volume claim are missing, a running replicator is left unchanged, and normally no new one starts.
 * The exception is the promotion of a standby that has data. Its replicator starts without the Secrets and the claim, because
 * those may have been lost together with the source cluster.
 */

import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { TableReply } from "../../../node/meta/api/manager-api.ts";
import { findProxyVariables } from "../../api/v1alpha1/backup.ts";
import { specInForce } from "../../api/v1alpha1/cluster/stored-spec.ts";
import type { ReplicaOfSpec } from "../../api/v1alpha1/table/replica-of.ts";
import { statusOf } from "../../kube/api-error.ts";
import type { ChildCall } from "../../kube/child-writer.ts";
import { controllerUidOf } from "../../kube/core/api-object.ts";
import type { ArchiveAccess } from "../../resources/archive-access.ts";
import { inheritedOf } from "../../resources/inherited-metadata.ts";
import { CLAIMS, DEPLOYMENTS } from "../../resources/kinds.ts";
import { replicatorDeployment, replicatorName } from "../../resources/replicator.ts";
import { hashArchiveSecrets } from "../backup/archive-secrets.ts";
import { type Deployment, diagnoseDeployment } from "../backup/core/backup-status.ts";
import { limitsOf } from "../caches.ts";
import { refusalOf } from "../child-applier.ts";
import type { Pod } from "../core/cluster-observation.ts";
import { SUSPENDED, type Why } from "../core/conditions.ts";
import { findUnusableLimit } from "../core/memory-limits.ts";
import { blockOnOldCluster, isTooOld } from "../core/old-version.ts";
import { describeForbidden } from "../forbidden.ts";
import { podsOf } from "../pods/core/node-sets.ts";
import type { TablePlan } from "../table/core/plan-table.ts";
import { type TableObservation, tableNameOf } from "../table/core/table-observation.ts";
import { podsOfTable, type TableChildDeps, tableChildCall } from "../table/table-children.ts";
import { isStandbyDue, ownStandbyOf } from "./core/plan-standby.ts";
import { awaitStandby } from "./core/standby-status.ts";

const FIELD = "spec.replicaOf";
/** Keeps the AWS SDK from waiting for EC2 instance credentials when a replicator is started without the spec's credentials. */
const NO_MACHINE_CREDENTIALS = { name: "AWS_EC2_METADATA_DISABLED", value: "true" };

/**
 * Applies or deletes a standby's replicator Deployment. Returns `plan` with `replicatorFault` filled in.
 * While the standby makes its initial copy or is being promoted, the returned plan also has a blocker that shows the progress.
 */
export async function ensureReplicator(
  observation: TableObservation,
  plan: TablePlan,
  deps: TableChildDeps,
): Promise<TablePlan> {
  const replicatorFault = await new ReplicatorReconciler(observation, deps).ensure(plan.known).catch(describeFailure);
  const wait = awaitStandby(observation, { ...plan, replicatorFault });
  // Followers often lag briefly while a standby's slots are copied.
  // So `Ready` shows the standby's progress instead of `ReplicasBehind`.
  const isMinor = plan.blocker === undefined || plan.blocker.reason === "ReplicasBehind";
  return { ...plan, replicatorFault, ...(wait && isMinor && { blocker: wait }) };
}

/**
 * Converts an API error into a reason and message for the status.
 * Throwing the error would stop the reconcile, which may still have to send the standby's promotion to the managers.
 */
function describeFailure(error: unknown): Why | undefined {
  if (!(error instanceof OperatingError)) throw error;
  // A 409 means that the Deployment has just changed. That is no fault, and the next reconcile tries again.
  if (statusOf(error) === 409) return undefined;
  const { reason, message } = refusalOf(error) ?? ({ reason: "Failed", message: messageOf(error) } as const);
  return { reason, message: `${FIELD}: ${message}` };
}

class ReplicatorReconciler {
  readonly #observation: TableObservation;
  readonly #deps: TableChildDeps;
  readonly #namespace: string;

  constructor(observation: TableObservation, deps: TableChildDeps) {
    this.#observation = observation;
    this.#deps = deps;
    this.#namespace = observation.live.metadata.namespace ?? "";
  }

  /** Applies or deletes the Deployment. Returns a fault if the replicator cannot be created, updated or started. */
  async ensure(known: TableReply | undefined): Promise<Why | undefined> {
    const observation = this.#observation;
    const { spec, cluster, manager, nowMs } = observation;
    const { runtime } = this.#deps;
    if (!runtime.isLeading) return undefined;
    const deployment = this.#deployment();
    const isSuspended = manager.kind === "Unavailable" && manager.reason === SUSPENDED;
    if (!spec.replicaOf || !isStandbyDue(observation, known) || !cluster || isSuspended) {
      if (deployment && !deployment.metadata.deletionTimestamp) await runtime.children.remove(deployment, this.#call());
      return undefined;
    }
    // Create no replicator until the managers report this PikaTable's standby.
    // It could otherwise write into another PikaTable's standby.
    if (!deployment && !ownStandbyOf(observation, known)) return undefined;
    if (isTooOld(cluster) && !deployment) return blockOnOldCluster("no replicator can be started");
    const fault = isTooOld(cluster) ? undefined : await this.#run(spec.replicaOf, known);
    return fault ?? diagnoseDeployment({ deployment: this.#deployment(), pods: this.#pods() }, nowMs);
  }

  async #run(replicaOf: ReplicaOfSpec, known: TableReply | undefined): Promise<Why | undefined> {
    const { live } = this.#observation;
    const { caches, signal } = this.#deps;
    const forbidden = describeForbidden(DEPLOYMENTS, this.#call().store);
    if (forbidden) return { ...forbidden, message: `${FIELD}: ${forbidden.message}` };
    const unusable = findUnusableLimit({ replicaOf }, "replicator");
    if (unusable) return { reason: "InvalidSpec", message: unusable };
    const isRunning = this.#pods().some(
      ({ metadata, status }) => !metadata.deletionTimestamp && status?.containerStatuses?.[0]?.state?.running,
    );
    const call = { owner: live, field: FIELD, secrets: caches.secrets, signal };
    // Check that the archive's volume claim exists.
    // To save an API request, skip this while a pod runs, since the pod mounts the claim.
    // During a promotion, always check, because the pod may have been started without the claim.
    const claimFault = isRunning && !replicaOf.promote ? undefined : await this.#findClaimFault(replicaOf);
    const hash = claimFault ?? (await hashArchiveSecrets(replicaOf, call));
    if (typeof hash === "string") return await this.#apply(replicaOf, { location: replicaOf, credentialsHash: hash });
    const hasData = (known?.standby?.reachedMs ?? live.status?.standby?.reachedTime) !== undefined;
    if (isRunning || !replicaOf.promote || !hasData) return hash;
    const { credentialsSecretRef: _keys, caSecretRef: _ca, volumeClaimName: _claim, ...location } = replicaOf;
    return (await this.#apply(replicaOf, { location, credentialsHash: "" }, [NO_MACHINE_CREDENTIALS])) ?? hash;
  }

  async #findClaimFault({ volumeClaimName: name }: ReplicaOfSpec): Promise<Why | undefined> {
    const { runtime, signal } = this.#deps;
    if (name === undefined) return undefined;
    const claim = await runtime.client.get(CLAIMS, { namespace: this.#namespace, name }, { signal });
    if (claim && !claim.metadata.deletionTimestamp) return undefined;
    const message = `${FIELD}.volumeClaimName: the PersistentVolumeClaim ${name} ${claim ? "is being deleted" : "does not exist"}`;
    return { reason: "WaitingForVolumes", message };
  }

  async #apply(
    replicaOf: ReplicaOfSpec,
    access: ArchiveAccess,
    variables: NonNullable<ArchiveAccess["proxyVariables"]> = [],
  ): Promise<Why | undefined> {
    const { live, spec, cluster, clusterDomain } = this.#observation;
    const { runtime, caches, omitsUserIds } = this.#deps;
    const ofCluster = specInForce(cluster);
    const image = ofCluster?.image || cluster?.status?.images?.pika;
    if (!ofCluster || !image) return undefined;
    const name = spec.clusterRef.name;
    const limits = limitsOf(caches, this.#namespace);
    const place = { namespace: this.#namespace, name, spec: ofCluster, image, clusterDomain, omitsUserIds, limits };
    const wanted = replicatorDeployment(place, {
      ...access,
      // Add the proxy variables only if the cluster has no spec.backup.
      // Otherwise the pod already gets them from the backup's pod template.
      proxyVariables: [...variables, ...(ofCluster.backup ? [] : findProxyVariables(ofCluster))],
      objectName: live.metadata.name ?? "",
      tableName: tableNameOf(live),
      replicaOf,
    });
    const result = await runtime.children.apply(wanted, { ...this.#call(), inherited: inheritedOf(ofCluster) });
    return result.kind === "FieldConflict"
      ? { reason: result.kind, message: `${FIELD}: ${result.message}` }
      : undefined;
  }

  #deployment(): Deployment | undefined {
    const { name = "", uid } = this.#observation.live.metadata;
    const deployment = this.#deps.caches.children.get(DEPLOYMENTS.plural)?.get(this.#namespace, replicatorName(name));
    return deployment && controllerUidOf(deployment) === uid ? deployment : undefined;
  }

  #pods(): readonly Pod[] {
    return podsOf({ pods: podsOfTable(this.#observation, this.#deps) }, "replicator");
  }

  #call(): ChildCall {
    return tableChildCall(this.#observation.live, DEPLOYMENTS, this.#deps);
  }
}
