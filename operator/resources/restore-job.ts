/**
 * Builds the Jobs that run `pika restore`: the operator's for `spec.restore`, and that of `kubectl pika restore`.
 * Both connect as a client of the table, and get none of the cluster's own credentials.
 */

import { X509Certificate } from "node:crypto";
import { sha256 } from "../../node/base/auth/mac.ts";
import { flagsOfRestore, type RestoreSpec } from "../api/v1alpha1/backup.ts";
import { withInherited } from "../kube/core/inherited-keys.ts";
import { canonicalJson } from "../kube/core/intent.ts";
import { nanosOf } from "../kube/core/quantity.ts";
import { type ArchiveAccess, withArchive } from "./archive-access.ts";
import { INPUT_HASH, labelsOf, nameOf, PORTS, secretNames, TABLE_LABEL } from "./child-names.ts";
import { type ChildIntent, childMetadata } from "./cluster-blueprint.ts";
import { withQuickReplacement } from "./disruptions.ts";
import { inheritedOf } from "./inherited-metadata.ts";
import { JOB_PROBES } from "./platforms.ts";
import { asArguments, type PodParts, type PodPlace, restrictedPod, secretVolume } from "./pods.ts";
import { findEphemeral, SCRATCH_FOLDER, scratchVolume, tableTemplateOf, withScratchRequest } from "./table-pods.ts";

/** How the restore verifies the nodes' certificate. */
export interface TargetTls {
  /** The key of the Secret `<cluster>-tls-clients` that holds the CA. If undefined, the system's CAs are used. */
  readonly caKey: string | undefined;
  readonly serverName: string | undefined;
}

/**
 * Returns a Job's TLS settings, or undefined for plain TCP.
 * If the cluster accepts both, TLS is chosen only if the Job is sure to be able to verify the nodes' certificate.
 * @param served the PikaCluster's `status.tls.clients`, whose mode is not `Disabled`.
 * @param files the values of the Secret `<cluster>-tls-clients`.
 */
export function chooseTargetTls(
  { mode, host }: { readonly mode?: string | undefined; readonly host?: string | undefined },
  { "ca.crt": ca, "tls.crt": chain }: Readonly<Record<string, string | undefined>>,
): TargetTls | undefined {
  const certificate = chain ? new X509Certificate(chain) : undefined;
  const isSelfSigned = certificate !== undefined && certificate.issuer === certificate.subject;
  const caKey = ca ? "ca.crt" : isSelfSigned ? "tls.crt" : undefined;
  // `host` is undefined if the certificate covers only external names, and no name of the Service.
  // Then verify the certificate against its own first DNS name.
  const serverName = host ?? /DNS:([-\w.*]+)/.exec(certificate?.subjectAltName ?? "")?.[1]?.replace("*", "restore");
  return mode === "Required" || (caKey && serverName) ? { caKey, serverName } : undefined;
}

export interface RestoreBlueprint extends ArchiveAccess {
  /** `metadata.name` of the PikaTable. */
  readonly objectName: string;
  readonly tableName: string;
  readonly restore: RestoreSpec;
  /** The id of the table's cluster, once it is known. */
  readonly clusterId?: string | undefined;
  readonly password: { readonly name: string; readonly key: string } | undefined;
  readonly tls: TargetTls | undefined;
}

const PASSWORD_FOLDER = "/etc/pika/target-password";
const CA_FOLDER = "/etc/pika/target-ca";
const CERTIFICATE_FOLDER = "/etc/pika/target-certificate";
const UNLIMITED_RETRIES = 2 ** 31 - 1;

export function restoreJobName(objectName: string): string {
  return `${objectName}-restore`;
}

/**
 * Builds the Job of `spec.restore`. A failed container is restarted, and resumes the restore where it stopped.
 * A Job's template is immutable, so the Job is replaced when its annotation `pika.io/input-hash` changes.
 */
export function restoreJob(place: PodPlace, blueprint: RestoreBlueprint): ChildIntent {
  const own = partsOf(place, blueprint, { login: blueprint.tableName, args: ["--once"] });
  const parts = withArchive({ ...own, labels: { [TABLE_LABEL]: blueprint.objectName } }, blueprint);
  const pod = restrictedPod(place, parts);
  const labels = { ...labelsOf(place.name, "restore"), ...parts.labels };
  const hash = sha256(canonicalJson(parts));
  return {
    metadata: {
      ...childMetadata(place, restoreJobName(blueprint.objectName), labels),
      annotations: { [INPUT_HASH]: hash },
    },
    spec: {
      backoffLimit: UNLIMITED_RETRIES,
      // Replace a pod as soon as it is terminating, because a pod on a dead machine never reaches Failed.
      // The restore's journal keeps two pods from writing to the table at once.
      podReplacementPolicy: "TerminatingOrFailed",
      template: { ...pod, spec: { ...pod.spec, restartPolicy: "OnFailure" } },
    },
  };
}

interface RestoreCall {
  /** The user name: the table's name, or the login of one of its users. */
  readonly login: string;
  /** The arguments of `pika restore` that no field of `spec.restore` stands for. */
  readonly args: readonly string[];
}

export interface ManualRun extends RestoreCall {
  readonly name: string;
  /** Kubernetes stops the Job after this time, unless its creator extends `activeDeadlineSeconds`. */
  readonly deadlineSeconds: number;
}

/** How long a finished Job of `kubectl pika restore` and its log are kept, if the command could not delete it. */
export const KEEP_MANUAL_JOB_SECONDS = 600;

/**
 * Builds the Job of `kubectl pika restore`. It runs once, because a second run would restore keys that clients have deleted since.
 * It lacks the label `pika.io/table`, by which the operator finds the pods of its own Job.
 */
export function manualRestoreJob(place: PodPlace, blueprint: RestoreBlueprint, run: ManualRun): ChildIntent {
  const pod = restrictedPod(place, withArchive(partsOf(place, blueprint, run), blueprint));
  return {
    metadata: withInherited(childMetadata(place, run.name, labelsOf(place.name, "restore")), inheritedOf(place.spec)),
    spec: {
      backoffLimit: 0,
      activeDeadlineSeconds: run.deadlineSeconds,
      ttlSecondsAfterFinished: KEEP_MANUAL_JOB_SECONDS,
      template: { ...pod, spec: { ...pod.spec, restartPolicy: "Never" } },
    },
  };
}

function partsOf(place: PodPlace, blueprint: RestoreBlueprint, { login, args }: RestoreCall): PodParts {
  const { tableName, restore, password, tls } = blueprint;
  const certificate = tls && restore.clientCertificateSecretRef;
  const template = tableTemplateOf(place, restore, blueprint.location);
  const limit = restore.scratch ? undefined : findEphemeral(template, "limits");
  const limitNanos = limit === undefined ? undefined : nanosOf(limit);
  const isInPlace = (restore.url ?? restore.clusterID) === undefined && (restore.table ?? tableName) === tableName;
  const flags = {
    table: restore.table ?? tableName,
    ...flagsOfRestore(restore),
    backup: restore.backup,
    "cluster-id": restore.clusterID,
    "own-cluster-id": isInPlace ? blueprint.clusterId : undefined,
    "scratch-dir": SCRATCH_FOLDER,
    // Tell the restore the pod's ephemeral-storage limit. The restore cannot detect it, because the limit does not reduce the
    // file system's free space. The kubelet just evicts a pod that exceeds it.
    "scratch-size": limitNanos === undefined ? undefined : `${limitNanos / 10n ** 9n}`,
    "target-password-file": password && `${PASSWORD_FOLDER}/password`,
    "target-ca-file": tls?.caKey && `${CA_FOLDER}/ca.crt`,
    "target-tls-server-name": tls?.serverName,
    "target-cert-file": certificate && `${CERTIFICATE_FOLDER}/tls.crt`,
    "target-key-file": certificate && `${CERTIFICATE_FOLDER}/tls.key`,
  };
  // If the client Service is exposed outside Kubernetes, connect through the nodes' headless Service instead.
  // Through the exposed Service, nodes announce their external addresses, which the Job's pod may be unable to reach.
  const { type, announce } = place.spec.service;
  const service = announce && type !== "ClusterIP" ? nameOf(place.name, "node") : place.name;
  // Without a cluster domain, the pod's DNS search path completes the name.
  const host = [service, place.namespace, "svc", place.clusterDomain].filter(Boolean).join(".");
  const target = `${tls ? "rediss" : "redis"}://${login}${password ? "" : ":any"}@${host}:${PORTS.client}`;
  const mounts: PodParts["mounts"][number][] = [{ name: "scratch", mountPath: SCRATCH_FOLDER }];
  const volumes = [scratchVolume(restore, limit)];
  if (password) {
    mounts.push({ name: "target-password", mountPath: PASSWORD_FOLDER, readOnly: true });
    volumes.push(secretVolume("target-password", password.name, { key: password.key, path: "password" }));
  }
  if (tls?.caKey) {
    mounts.push({ name: "target-ca", mountPath: CA_FOLDER, readOnly: true });
    volumes.push(secretVolume("target-ca", secretNames.clients(place.name), { key: tls.caKey, path: "ca.crt" }));
  }
  if (certificate) {
    mounts.push({ name: "target-certificate", mountPath: CERTIFICATE_FOLDER, readOnly: true });
    volumes.push(secretVolume("target-certificate", certificate.name));
  }
  return {
    role: "restore",
    template: withQuickReplacement(restore.scratch ? template : withScratchRequest(template, place)),
    image: place.image,
    args: ["restore", target, ...args, ...asArguments(flags)],
    env: [],
    probes: JOB_PROBES,
    mounts,
    volumes,
    graceSeconds: 30,
  };
}
