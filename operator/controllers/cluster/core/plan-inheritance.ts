/**
 * The patches that put `spec.inheritedMetadata` on pods and claims. StatefulSets create these objects and never update
 * their metadata, so the operator patches them in place. Pure.
 */

import { controllerUidOf, type KubeObject, type Resource } from "../../../kube/core/api-object.ts";
import { type Metadata, type MetadataPatch, planInheritedPatch } from "../../../kube/core/inherited-keys.ts";
import { CLUSTER_ID, COMPONENT_LABEL } from "../../../resources/child-names.ts";
import { inheritedOf } from "../../../resources/inherited-metadata.ts";
import { CLAIMS, PODS } from "../../../resources/kinds.ts";
import type { ClusterObservation, ClusterSpec } from "../../core/cluster-observation.ts";

export interface InheritanceChange {
  readonly resource: Resource;
  readonly object: KubeObject;
  readonly patch: MetadataPatch;
}

/**
 * Plans the patches that put the labels and annotations of `spec.inheritedMetadata` on the cluster's existing pods and claims.
 * Skips objects that are being deleted, and foreign objects that merely have the cluster's label.
 */
export function planInheritance(observation: ClusterObservation, clusterId: string): InheritanceChange[] {
  const { spec, sets, pods, claims } = observation;
  const inherited = inheritedOf(spec);
  const plan = (resource: Resource, object: KubeObject, own: Metadata): InheritanceChange[] => {
    const patch = planInheritedPatch(object.metadata, own, inherited);
    return patch && object.metadata.deletionTimestamp === undefined ? [{ resource, object, patch }] : [];
  };
  const setUids = new Set(sets.map(({ metadata }) => metadata.uid ?? ""));
  const ownPods = pods.filter((pod) => setUids.has(controllerUidOf(pod) ?? "none"));
  const ownClaims = claims.filter(({ metadata }) => metadata.annotations?.[CLUSTER_ID] === clusterId);
  return [
    ...ownPods.flatMap((pod) => plan(PODS, pod, templateOf(spec, pod) ?? {})),
    ...ownClaims.flatMap((claim) => plan(CLAIMS, claim, {})),
  ];
}

function templateOf(spec: ClusterSpec, { metadata }: KubeObject): Metadata | undefined {
  const role = metadata.labels?.[COMPONENT_LABEL];
  if (role === "node") return spec.nodes.podTemplate;
  return role === "manager" ? spec.manager.podTemplate : spec.etcd?.managed?.podTemplate;
}
