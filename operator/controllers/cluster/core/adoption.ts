/**
 * Lets a new PikaCluster continue the cluster whose metadata its managers have found (docs/operator.md, "Volumes"). Pure.
 * This is needed when the claims that named that cluster are gone, as after the deletion of the namespace.
 *
 * 1. The managers refuse the other cluster's metadata, and `Ready` offers the annotation `pika.io/adopt`.
 * 2. One write of the status replaces the cluster id, and records `status.adopted`.
 * 3. The claims get the new id. The StatefulSets are deleted, because their claim templates have the old one and cannot change.
 *
 * Invariants:
 * - A cluster that has ever had a leading manager keeps its id.
 * - A cluster takes only an id that its own managers have found, so a wrong or copied annotation changes nothing.
 * - No claim is deleted, and no node starts before a manager leads under the adopted id.
 */

import { dropAbsent } from "../../../../node/base/plain-data.ts";
import { THIS_RELEASE } from "../../../../node/base/transitions.ts";
import { TLS_MODES } from "../../../api/v1alpha1/cluster/client-tls.ts";
import type { FoundCluster, StoreRefusal } from "../../../manager/core/store-refusal.ts";
import { ADOPT, CLUSTER_ID } from "../../../resources/child-names.ts";
import type { Claim, ClusterObservation, ClusterStatus, StatefulSet } from "../../core/cluster-observation.ts";
import { formatFindings, healthOfCluster } from "../../core/health/health.ts";
import { isUnsupported } from "../../core/old-version.ts";
import { BLOCKED_RETRY_MS, type Blocker, COMPLETE, retry, type TaskResult, waitFor } from "../../core/task.ts";
import { claimsOf } from "../../volumes/core/volume-roles.ts";
import { findManagerRefusal } from "./manager-refusal.ts";

export const ADOPTION_GUIDE = "docs/operations/gitops.md#a-deleted-namespace";
const MISSING_VOLUME_GUIDE = "docs/operations/gitops.md#a-volume-was-left-out";

export interface AdoptionPlan {
  readonly clusterId: string;
  readonly adopted: NonNullable<ClusterStatus["adopted"]>;
  /** The claims and StatefulSets that still have the replaced id. Both are empty until the status has the adopted id. */
  readonly claims: readonly Claim[];
  readonly sets: readonly StatefulSet[];
}

/** Returns the next step of an adoption, or undefined if none is in progress. */
export function planAdoption(observation: ClusterObservation): AdoptionPlan | undefined {
  const { metadata, status: { clusterID, adopted } = {} } = observation.live;
  if (clusterID === undefined || hasRun(observation)) return undefined;
  if (adopted) {
    const isOld = (child: Claim | StatefulSet) => child.metadata.annotations?.[CLUSTER_ID] === adopted.replacedID;
    const [claims, sets] = [observation.claims.filter(isOld), observation.sets.filter(isOld)];
    // A manager of a deleted StatefulSet would accept the metadata at its next start, although it may have another version.
    const hasOldPods = observation.sets.length === 0 && observation.pods.length > 0;
    if (claims.length + sets.length > 0 || hasOldPods) return { clusterId: clusterID, adopted, claims, sets };
  }
  const found = findAdoptable(observation, findManagerRefusal(observation));
  if (found === undefined || found.id !== metadata.annotations?.[ADOPT]) return undefined;
  if (needsVersion(observation, found)) return undefined;
  const tlsMode = TLS_MODES.find((mode) => mode.toLowerCase() === found.tlsMode);
  const settings = dropAbsent({ version: found.version, tlsMode });
  return { clusterId: found.id, adopted: { replacedID: clusterID, ...settings }, claims: [], sets: [] };
}

/** Returns the blocker of a cluster whose managers refuse another cluster's metadata. No remedy deletes anything. */
export function blockOnOtherCluster(observation: ClusterObservation, refusal: StoreRefusal): Blocker {
  const { metadata, status } = observation.live;
  const found = findAdoptable(observation, refusal);
  const isExternal = observation.spec.etcd?.external !== undefined;
  if (found === undefined) {
    const remedy = isExternal ? "correct spec.etcd.external" : "give etcd its own volumes again";
    return waitFor("AdoptionMismatch", `etcd has the metadata of another cluster than ${status?.clusterID}: ${remedy}`);
  }
  const command = `kubectl annotate pikacluster ${metadata.name} -n ${metadata.namespace} --overwrite ${ADOPT}=${found.id}`;
  const sentences = [
    `etcd has the metadata of cluster ${found.id}. To adopt that cluster and its data, run \`${command}\``,
    ...(needsVersion(observation, found)
      ? [
          `Also set spec.version to ${THIS_RELEASE.version}, because this operator cannot run that cluster's version ${found.version}`,
        ]
      : []),
    `First reserve the volumes of its nodes and of its archive for their claims: ${ADOPTION_GUIDE}`,
    isExternal
      ? "If that cluster still runs, or you want an empty one, set another spec.etcd.external.prefix instead"
      : "For an empty cluster, give the PikaCluster another name instead",
  ];
  return waitFor("AdoptionMismatch", sentences.join(". "));
}

/** Returns a blocker while the managers refuse empty nodes. It says more than the count of ready pods. */
export function judgeMissingVolumes(observation: ClusterObservation): TaskResult {
  const findings = healthOfCluster(observation).filter(({ reason }) => reason === "VolumeMissing");
  if (findings.length === 0) return COMPLETE;
  return retry("VolumeMissing", `${formatFindings(findings)}. See ${MISSING_VOLUME_GUIDE}`, BLOCKED_RETRY_MS);
}

/** Whether the cluster can be adopted only with an upgrade, which the spec does not ask for. */
function needsVersion({ spec }: ClusterObservation, { version }: FoundCluster): boolean {
  return spec.version === "" && version !== undefined && isUnsupported(version);
}

/** Whether a manager has ever led under the cluster's id. A node's claim proves that, even if an earlier PikaCluster created it. */
function hasRun(observation: ClusterObservation): boolean {
  const { live, manager } = observation;
  const isOwn = ({ metadata }: Claim) => metadata.annotations?.[CLUSTER_ID] === live.status?.clusterID;
  return live.status?.epoch !== undefined || manager.kind === "Leads" || claimsOf(observation, "node").some(isOwn);
}

function findAdoptable(observation: ClusterObservation, refusal: StoreRefusal | undefined): FoundCluster | undefined {
  if (refusal?.refusal !== "WrongCluster" || hasRun(observation)) return undefined;
  return refusal.found?.id === observation.live.status?.clusterID ? undefined : refusal.found;
}
