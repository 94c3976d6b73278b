/**
 * Finds the pods that may be waiting for a local volume
 * that was lost with its machine (docs/decisions/0063-capacity-and-replacement.md#replacing-nodes). Pure.
 * Invariant: only local volumes are replaced. A volume is local if every term of its node affinity names specific machines,
 * instead of a whole zone, for example.
 */

import type { V1NodeSelectorTerm } from "@kubernetes/client-node";
import { REPLACEMENT_OWNER, resolveReplaceAfterSeconds } from "../../../../node/meta/api/replacement-api.ts";
import { failoverOf } from "../../../api/v1alpha1/cluster/failover.ts";
import type { KubeObject } from "../../../kube/core/api-object.ts";
import { etcdReplicas } from "../../../resources/addresses.ts";
import { CLUSTER_ID } from "../../../resources/child-names.ts";
import type { Claim, ClusterObservation, Pod } from "../../core/cluster-observation.ts";
import { diagnosePod } from "../../pods/core/diagnose-pods.ts";
import { claimNameOf, memberNamed } from "../../pods/core/node-places.ts";
import { isReady, podsOf } from "../../pods/core/node-sets.ts";
import type { VolumeRole } from "./volume-roles.ts";

export interface Volume extends KubeObject {
  readonly spec?: {
    readonly persistentVolumeReclaimPolicy?: string;
    readonly claimRef?: { readonly uid?: string };
    readonly nodeAffinity?: { readonly required?: { readonly nodeSelectorTerms: readonly V1NodeSelectorTerm[] } };
  };
}

/** A pod that the scheduler cannot place. */
export interface StrandedPod {
  readonly pod: Pod;
  readonly role: VolumeRole;
  /** The pod's data claim. Undefined once the claim has been deleted. */
  readonly claim: Claim | undefined;
}

/**
 * The machine to which a local volume is tied. `name` is the name of its Kubernetes Node.
 * If `label` is set, `name` is instead that label's value, which only this Node has.
 */
export interface MachinePin {
  readonly name: string;
  readonly label?: string;
}

const HOSTNAME_LABEL = "kubernetes.io/hostname";
/**
 * The annotation in which the scheduler names the machine for which a volume was provisioned.
 * Network volumes have it too, so it does not prove that a volume is local.
 */
const SELECTED_NODE = "volume.kubernetes.io/selected-node";

/** Returns how long a member may be down before it is replaced. Undefined if automatic replacement is off. */
export function findReplaceAfterSeconds({ spec }: ClusterObservation): number | undefined {
  return resolveReplaceAfterSeconds(failoverOf(spec).failover ?? {});
}

/**
 * Lists the unschedulable pods whose volumes may be lost. The list is empty if automatic replacement is off.
 * A pod is left out if its claim belongs to another cluster or was never bound.
 */
export function findStrandedPods(observation: ClusterObservation): StrandedPod[] {
  const { spec, claims } = observation;
  if (findReplaceAfterSeconds(observation) === undefined || spec.suspend) return [];
  return (["etcd", "node"] as const).flatMap((role) =>
    podsOf(observation, role)
      .filter(isUnschedulable)
      .flatMap((pod) => {
        const claim = claims.find(({ metadata }) => metadata.name === claimNameOf(pod.metadata.name ?? ""));
        return claim === undefined || isOwnAndBound(claim, observation) ? [{ pod, role, claim }] : [];
      }),
  );
}

export function isUnschedulable(pod: Pod): boolean {
  return !pod.spec?.nodeName && !pod.metadata.deletionTimestamp && diagnosePod(pod)?.reason === "PodUnschedulable";
}

function isOwnAndBound({ metadata, status }: Claim, { live }: ClusterObservation): boolean {
  const isOwn = metadata.annotations?.[CLUSTER_ID] === live.status?.clusterID;
  return isOwn && metadata.deletionTimestamp === undefined && status?.phase === "Bound";
}

/** Whether the managers have begun to replace the pod's node. */
export function isNodeReplaced(observation: ClusterObservation, { pod }: StrandedPod): boolean {
  return memberNamed(observation, pod.metadata.name ?? "")?.drainedBy === REPLACEMENT_OWNER;
}

/** Returns the reason why the pod's volume may still be needed, or undefined if the volume can be replaced. */
export function findVolumeNeed(observation: ClusterObservation, { pod, role }: StrandedPod): string | undefined {
  const { live, manager } = observation;
  if (role === "etcd") {
    const [ready, total] = [podsOf(observation, "etcd").filter(isReady).length, etcdReplicas(observation)];
    if (2 * ready <= total) {
      return `only ${ready} of ${total} etcd members are ready, so it may hold the only copy of the metadata. Bring the machine back, or follow docs/operations/metadata.md#all-metadata-is-lost`;
    }
  }
  if (manager.kind === "Unavailable" || manager.cluster.clusterId !== live.status?.clusterID)
    return "it is replaced when a manager leads";
  if (role === "etcd") return undefined;
  const node = memberNamed(observation, pod.metadata.name ?? "");
  if (node?.isDiskDispensable) return undefined;
  return "it is replaced when other nodes have all its data. `kubectl pika status` shows the progress and the blockers";
}

/**
 * Returns the machines to which a local volume's node affinity pins it. Returns undefined if the volume is not local.
 * The affinity usually uses the hostname label, but a CSI driver may use a label of its own.
 * So any label counts if its value is the name of the machine that the scheduler selected for the claim.
 */
export function findMachinePins(volume: Volume, claim: Claim): MachinePin[] | undefined {
  const selected = claim.metadata.annotations?.[SELECTED_NODE];
  const pins = (volume.spec?.nodeAffinity?.required?.nodeSelectorTerms ?? []).map((term) => pinsOf(term, selected));
  return pins.length === 0 || pins.some(({ length }) => length === 0) ? undefined : pins.flat();
}

function pinsOf({ matchFields = [], matchExpressions = [] }: V1NodeSelectorTerm, selected?: string): MachinePin[] {
  const field = matchFields.find(({ key, operator }) => key === "metadata.name" && operator === "In");
  if (field) return (field.values ?? []).map((name) => ({ name }));
  const label = matchExpressions.find(
    ({ key, operator, values = [] }) =>
      operator === "In" && (key === HOSTNAME_LABEL || (values.length === 1 && values[0] === selected)),
  );
  return label?.values?.map((name) => ({ name, label: label.key })) ?? [];
}
