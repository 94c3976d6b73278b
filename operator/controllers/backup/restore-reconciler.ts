/**
 * Runs the Job of a PikaTable's `spec.restore`, and deletes it afterwards. The PikaTable owns the Job.
 * A Job is never updated. If its inputs change, it is deleted, and a new Job resumes the restore.
 */

import { archiveOfRestore, findProxyVariables, type RestoreSpec } from "../../api/v1alpha1/backup.ts";
import { specInForce } from "../../api/v1alpha1/cluster/stored-spec.ts";
import { statusOf } from "../../kube/api-error.ts";
import type { ChildCall } from "../../kube/child-writer.ts";
import { controllerUidOf, type Resource } from "../../kube/core/api-object.ts";
import { SECRETS } from "../../kube/secret-reader.ts";
import { secretNames } from "../../resources/child-names.ts";
import { inheritedOf } from "../../resources/inherited-metadata.ts";
import { JOBS } from "../../resources/kinds.ts";
import { chooseTargetTls, restoreJob, restoreJobName, type TargetTls } from "../../resources/restore-job.ts";
import { limitsOf } from "../caches.ts";
import { CONFLICT_RETRY_MS, refusalOf } from "../child-applier.ts";
import { SUSPENDED } from "../core/conditions.ts";
import { blockOnOldCluster, isTooOld } from "../core/old-version.ts";
import { type Blocker, fail, retry, waitFor } from "../core/task.ts";
import { describeForbidden } from "../forbidden.ts";
import { isPasswordUnknown } from "../table/core/plan-password.ts";
import type { TablePlan } from "../table/core/plan-table.ts";
import { passwordRefOf, type TableObservation, tableNameOf } from "../table/core/table-observation.ts";
import { podsOfTable, type TableChildDeps, tableChildCall } from "../table/table-children.ts";
import { textsOf } from "../tls/certificate-reader.ts";
import { findPemFault } from "../tls/core/pem-fault.ts";
import { hashArchiveSecrets } from "./archive-secrets.ts";
import { type Job, type JobFacts, judgeRestore, RESTORING } from "./core/judge-restore.ts";
import { findOtherRestore, isJobSpent, isRestoreDue, planJob } from "./core/plan-restore.ts";

/** Runs or deletes the restore Job. Returns `plan`, with a blocker added while the table is closed for a restore. */
export async function ensureRestore(
  observation: TableObservation,
  plan: TablePlan,
  deps: TableChildDeps,
): Promise<TablePlan> {
  const isDue = isRestoreDue(observation, plan.known);
  let wait = isDue ? undefined : findOtherRestore(plan.known);
  try {
    const reconciler = new RestoreReconciler(observation, deps);
    if (isDue) wait = await reconciler.run(plan);
    else if (isJobSpent(observation)) await reconciler.removeJob();
  } catch (error) {
    const refusal = statusOf(error) === 409 ? retry(RESTORING, "the Job has just changed") : refusalOf(error);
    if (!refusal) throw error;
    // A failure to delete a leftover Job does not affect the table's readiness.
    if (isDue) wait = { ...refusal, message: `spec.restore: ${refusal.message}` };
  }
  // Followers often lag briefly during a restore. So `Ready` shows the restore's progress instead of `ReplicasBehind`.
  const isMinor = plan.blocker === undefined || plan.blocker.reason === "ReplicasBehind";
  return wait && isMinor ? { ...plan, blocker: wait } : plan;
}

class RestoreReconciler {
  readonly #observation: TableObservation;
  readonly #deps: TableChildDeps;
  readonly #namespace: string;

  constructor(observation: TableObservation, deps: TableChildDeps) {
    this.#observation = observation;
    this.#deps = deps;
    this.#namespace = observation.live.metadata.namespace ?? "";
  }

  /**
   * Creates the restore Job, or replaces an outdated one, once every slot of the table has a leader.
   * Returns the blocker that shows the restore's progress or error.
   */
  async run({ known, isApplied }: TablePlan): Promise<Blocker> {
    const { spec, manager, nowMs } = this.#observation;
    if (manager.kind === "Unavailable" && manager.reason === SUSPENDED) {
      await this.removeJob();
      return waitFor(SUSPENDED, `${manager.message}; the restore resumes with it`);
    }
    // A Job that already runs has the password, and a new one could not log in.
    if (isPasswordUnknown(this.#observation, known))
      return waitFor(
        "SecretNotFound",
        "spec.restore: the restore needs the table's password: set spec.passwordSecretRef",
      );
    const isServed = isApplied && known !== undefined && known.slots.withLeader === known.slots.total;
    const fault =
      isServed && spec.restore && this.#deps.runtime.isLeading ? await this.#ensureJob(spec.restore) : undefined;
    return fault ?? judgeRestore(known?.restore, this.#facts(), nowMs);
  }

  async removeJob(): Promise<void> {
    const job = this.#job();
    if (!job || job.metadata.deletionTimestamp !== undefined || !this.#deps.runtime.isLeading) return;
    await this.#deps.runtime.children.remove(job, this.#call(JOBS));
  }

  async #ensureJob(restore: RestoreSpec): Promise<Blocker | undefined> {
    const { live, spec, cluster, clusterDomain, nowMs } = this.#observation;
    const { runtime, caches, omitsUserIds, signal } = this.#deps;
    if (isTooOld(cluster)) return this.#job() ? undefined : blockOnOldCluster("no restore Job can be started");
    const forbidden = describeForbidden(JOBS, this.#call(JOBS).store);
    if (forbidden) return { ...forbidden, message: `spec.restore: ${forbidden.message}` };
    const ofCluster = specInForce(cluster);
    const location = ofCluster && archiveOfRestore(restore, ofCluster.backup);
    const image = ofCluster?.image || cluster?.status?.images?.pika;
    if (!ofCluster || !location || !image) return undefined;
    const field = restore.url === undefined ? "spec.backup" : "spec.restore";
    const credentialsHash = await hashArchiveSecrets(location, { owner: live, field, secrets: caches.secrets, signal });
    if (typeof credentialsHash !== "string") return credentialsHash;
    const uncertified = await this.#checkClientCertificate(restore, ofCluster.tls.clientCertificates !== undefined);
    if (uncertified) return uncertified;
    const place = {
      namespace: this.#namespace,
      name: spec.clusterRef.name,
      spec: ofCluster,
      image,
      clusterDomain,
      omitsUserIds,
      limits: limitsOf(caches, this.#namespace),
    };
    const table = {
      objectName: live.metadata.name ?? "",
      tableName: tableNameOf(live),
      clusterId: cluster?.status?.clusterID,
      password: passwordRefOf(this.#observation),
      // Add the proxy variables only if the cluster has no spec.backup.
      // Otherwise the pod already gets them from the backup's pod template.
      proxyVariables: ofCluster.backup ? [] : findProxyVariables(ofCluster),
    };
    const wanted = restoreJob(place, { ...table, restore, location, credentialsHash, tls: await this.#readTls() });
    const step = planJob(this.#facts(), wanted, nowMs);
    if (step === "remove") {
      await this.removeJob();
      return retry(RESTORING, `replacing Job ${wanted.metadata.name}`);
    }
    if (step !== "create") return undefined;
    const result = await runtime.children.apply(wanted, { ...this.#call(JOBS), inherited: inheritedOf(ofCluster) });
    return result.kind === "FieldConflict"
      ? retry("FieldConflict", `spec.restore: ${result.message}`, CONFLICT_RETRY_MS)
      : undefined;
  }

  /**
   * Validates the restore Job's client certificate before the Job starts.
   * If the nodes require client certificates, a Job without one would fail on every attempt.
   */
  async #checkClientCertificate(
    { clientCertificateSecretRef: ref }: RestoreSpec,
    isRequired: boolean,
  ): Promise<Blocker | undefined> {
    const field = "spec.restore.clientCertificateSecretRef";
    if (!ref) {
      const message = `${field} is needed, because the cluster requires client certificates: name a Secret with tls.crt and tls.key`;
      return isRequired ? fail("InvalidSpec", message) : undefined;
    }
    const { caches, signal } = this.#deps;
    const secret = await caches.secrets.read(this.#namespace, ref.name, { signal });
    if (!secret) return waitFor("SecretNotFound", `${field}: there is no Secret ${ref.name}`);
    const { "tls.crt": cert = "", "tls.key": key = "" } = textsOf(secret);
    const [certFault, keyFault] = [findPemFault(cert, "certificate"), findPemFault(key, "private key")];
    const fault = certFault ? `tls.crt ${certFault}` : keyFault && `tls.key ${keyFault}`;
    return fault ? waitFor("SecretInvalid", `${field}: in Secret ${ref.name} ${fault}`) : undefined;
  }

  async #readTls(): Promise<TargetTls | undefined> {
    const { spec, cluster } = this.#observation;
    const served = cluster?.status?.tls?.clients ?? { mode: "Disabled" };
    if (served.mode === "Disabled") return undefined;
    const scope = { namespace: this.#namespace, name: secretNames.clients(spec.clusterRef.name) };
    const secret = await this.#deps.runtime.reader.read(scope, this.#call(SECRETS));
    return chooseTargetTls(served, secret ? textsOf(secret) : {});
  }

  #job(): Job | undefined {
    const { name = "", uid } = this.#observation.live.metadata;
    const job = this.#deps.caches.children.get(JOBS.plural)?.get(this.#namespace, restoreJobName(name));
    return job && controllerUidOf(job) === uid ? job : undefined;
  }

  #facts(): JobFacts {
    const tableName = tableNameOf(this.#observation.live);
    return { job: this.#job(), pods: podsOfTable(this.#observation, this.#deps), tableName };
  }

  #call(resource: Resource): ChildCall {
    return tableChildCall(this.#observation.live, resource, this.#deps);
  }
}
