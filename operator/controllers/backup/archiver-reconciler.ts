/**
 * Keeps a cluster's archiver running, and sends the cluster's PikaBackups to the managers.
 * A failure here appears only in the backup conditions. It neither stops the reconcile nor affects `Ready`.
 * A running archiver is left unchanged while its Secrets are missing or invalid.
 */

import { messageOf, OperatingError } from "../../../node/base/errors.ts";
import type { BackupSpec } from "../../api/v1alpha1/backup.ts";
import { statusOf } from "../../kube/api-error.ts";
import { controllerUidOf, keyOf } from "../../kube/core/api-object.ts";
import { archiverChildren } from "../../resources/archiver.ts";
import { nameOf } from "../../resources/child-names.ts";
import type { ClusterBlueprint } from "../../resources/cluster-blueprint.ts";
import { inheritedOf } from "../../resources/inherited-metadata.ts";
import { DEPLOYMENTS, PIKA_BACKUPS, SERVICE_ACCOUNTS } from "../../resources/kinds.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import { BY_CLUSTER, type NamespaceCaches } from "../caches.ts";
import { applyInOrder, ownerOf, refusalOf } from "../child-applier.ts";
import type { ClusterObservation } from "../core/cluster-observation.ts";
import { type Blocker, retry } from "../core/task.ts";
import { describeForbidden } from "../forbidden.ts";
import type { ManagerPort } from "../manager-port.ts";
import { podsOf } from "../pods/core/node-sets.ts";
import { hashArchiveSecrets } from "./archive-secrets.ts";
import type { ArchiverFacts, Deployment } from "./core/backup-status.ts";
import { planHolds } from "./core/named-backups.ts";

export interface ArchiverCall {
  readonly runtime: Pick<OperatorRuntime, "children" | "isLeading">;
  readonly caches: NamespaceCaches;
  /** The resolved settings from which the cluster's objects are built. Undefined while its spec is refused or its version is too old. */
  readonly blueprint: ClusterBlueprint | undefined;
  readonly connect: () => ManagerPort | undefined;
  readonly signal: AbortSignal;
}

const NO_DEFINITION: Blocker = {
  kind: "Wait",
  reason: "DefinitionMissing",
  message: "the CustomResourceDefinition pikabackups.pika.io is not installed: apply the output of `pika crds`",
};

/** Applies the archiver and returns its state. Without `spec.backup`, deletes the archiver and returns undefined. */
export async function ensureArchiver(
  observation: ClusterObservation,
  call: ArchiverCall,
): Promise<ArchiverFacts | undefined> {
  const { live, spec } = observation;
  const { caches } = call;
  const { namespace, name = "" } = live.metadata;
  const { backup } = spec;
  const fault = await (backup ? run(observation, backup, call) : remove(observation, call)).catch(describeFailure);
  if (!backup) return undefined;
  return {
    fault,
    holdFault: await declareBackups(observation, call),
    deployment: caches.children.get(DEPLOYMENTS.plural)?.get(namespace, nameOf(name, "archiver")) as
      | Deployment
      | undefined,
    pods: podsOf({ pods: caches.pods.byIndex(BY_CLUSTER, keyOf(live)) }, "archiver"),
  };
}

function describeFailure(error: unknown): Blocker {
  if (!(error instanceof OperatingError)) throw error;
  return refusalOf(error) ?? retry("Failed", messageOf(error));
}

async function run({ live }: ClusterObservation, backup: BackupSpec, call: ArchiverCall): Promise<Blocker | undefined> {
  const { runtime, caches, blueprint, signal } = call;
  if (!blueprint) return undefined;
  const store = caches.children.get(DEPLOYMENTS.plural);
  const forbidden = store && describeForbidden(DEPLOYMENTS, store);
  if (forbidden) return forbidden;
  const hash = await hashArchiveSecrets(backup, { owner: live, field: "spec.backup", secrets: caches.secrets, signal });
  if (typeof hash !== "string") return hash;
  // Do not create the archiver until a manager has led, which sets `status.epoch`.
  // Before that, the Secrets that its pod mounts may not exist.
  if (live.status?.epoch === undefined) return undefined;
  const { blocker } = await applyInOrder(archiverChildren(blueprint, backup, hash), {
    writer: runtime.children,
    caches,
    owner: ownerOf(live),
    inherited: inheritedOf(blueprint.spec),
    ownerExists: async () => true,
    signal,
  });
  return blocker;
}

/** Deletes the archiver's objects. They are read only from the caches, so a cluster that never had an archiver costs no request. */
async function remove(
  { live }: ClusterObservation,
  { runtime, caches, blueprint, signal }: ArchiverCall,
): Promise<undefined> {
  if (!blueprint) return;
  for (const resource of [DEPLOYMENTS, SERVICE_ACCOUNTS]) {
    const store = caches.children.get(resource.plural);
    const child = store?.get(blueprint.namespace, nameOf(blueprint.name, "archiver"));
    if (!store || !child || controllerUidOf(child) !== live.metadata.uid || child.metadata.deletionTimestamp) continue;
    await runtime.children.remove(child, { owner: ownerOf(live), resource, store, signal }).catch((error) => {
      // A 409 means that the object has changed. Its watch event triggers another reconcile.
      if (statusOf(error) !== 409) throw error;
    });
  }
}

/**
 * Sends the managers the list of backups that retention must keep. Returns a blocker if the request fails, if the operator may
 * not list PikaBackups, or if their CRD is missing.
 */
async function declareBackups({ live, manager }: ClusterObservation, call: ArchiverCall): Promise<Blocker | undefined> {
  const { backups } = call.caches;
  const forbidden = describeForbidden(PIKA_BACKUPS, backups);
  // Send nothing if the operator may not list PikaBackups.
  // The cache is empty then, and an empty list would let retention delete their backups.
  if (forbidden) return { ...forbidden, message: `retention is paused, because ${forbidden.message}` };
  const isListed = backups.hasSynced || backups.isUndefined;
  const known =
    manager.kind === "Leads" && manager.cluster.clusterId === live.status?.clusterID ? manager.backups : undefined;
  const wanted = isListed && known && planHolds(backups.byIndex(BY_CLUSTER, keyOf(live)), live, known);
  try {
    if (wanted && call.runtime.isLeading) await call.connect()?.holdBackups(wanted);
  } catch (error) {
    return describeFailure(error);
  }
  return backups.isUndefined ? NO_DEFINITION : undefined;
}
