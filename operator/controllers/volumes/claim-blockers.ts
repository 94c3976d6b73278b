/**
 * Finds what would keep a StatefulSet from creating a claim again: something holds the old claim, or Kubernetes refuses the new one.
 * All checks ask the API server, because the caches have only the cluster's own objects.
 */

import type { V1PodSpec } from "@kubernetes/client-node";
import type { KubeObject, Wire } from "../../kube/core/api-object.ts";
import { CLAIMS, PODS } from "../../resources/kinds.ts";
import type { Claim, StatefulSet } from "../core/cluster-observation.ts";
import { type ClientCall, listAll, type Refusal, tryCreation, tryReplacement } from "../dry-run.ts";
import { predictReplacement, trialClaim } from "./core/trial-claim.ts";

/** Kubernetes removes this finalizer once no scheduled pod names the claim. A pod that has completed counts too. */
const IN_USE = "kubernetes.io/pvc-protection";
/** These finalizers stay until a snapshot or a clone of the volume is finished. */
const BEING_COPIED = [
  "snapshot.storage.kubernetes.io/pvc-as-source-protection",
  "provisioner.storage.kubernetes.io/cloning-protection",
];

export interface Holder {
  readonly kind: "pod" | "finalizer";
  readonly name: string;
}

/**
 * Returns what would keep the claim from disappearing after its deletion.
 * An unknown finalizer counts only once the claim is being deleted, because its controller normally removes it then.
 * @param ownPod the name of a pod that does not count, because the caller will evict it.
 */
export async function findHolder(
  claim: Claim,
  ownPod: string | undefined,
  call: ClientCall,
): Promise<Holder | undefined> {
  const { namespace = "", name, finalizers = [], deletionTimestamp } = claim.metadata;
  type MountingPod = KubeObject & { readonly spec?: Pick<Wire<V1PodSpec>, "nodeName" | "volumes"> };
  for await (const { metadata, spec } of listAll<MountingPod>(PODS, namespace, call)) {
    const isMounting = spec?.volumes?.some(({ persistentVolumeClaim }) => persistentVolumeClaim?.claimName === name);
    if (isMounting && spec?.nodeName && metadata.name !== ownPod) return { kind: "pod", name: metadata.name ?? "" };
  }
  const finalizer = finalizers.find((one) => (deletionTimestamp ? one !== IN_USE : BEING_COPIED.includes(one)));
  return finalizer === undefined ? undefined : { kind: "finalizer", name: finalizer };
}

export function describeHolder({ metadata }: Claim, { kind, name }: Holder): string {
  const remedy = kind === "pod" ? "delete that pod" : "wait for the finalizer's controller, or remove the finalizer";
  return `the ${kind} ${name} holds the claim ${metadata.name}: ${remedy}`;
}

/**
 * Tests with a dry run whether Kubernetes would admit the pod's claim from the StatefulSet's template.
 * @param leaving the old claim that the new one will replace, if any. Its share of the quotas is treated as free.
 */
export async function findClaimRefusal(
  { set, pod, leaving }: { readonly set: StatefulSet; readonly pod: string; readonly leaving?: Claim | undefined },
  call: ClientCall,
): Promise<Refusal | undefined> {
  const object = trialClaim(set, pod);
  if (!leaving) return await tryCreation(CLAIMS, object, call);
  return await tryReplacement(
    { resource: CLAIMS, object, predict: async () => predictReplacement(object, leaving) },
    call,
  );
}

export interface Recreation {
  /** Undefined if the StatefulSet is missing. Only the holder is checked then. */
  readonly set: StatefulSet | undefined;
  readonly pod: string;
  readonly claim: Claim;
}

/** Returns the reason why the pod would get no new claim after the deletion of `claim` and of the pod, or undefined. */
export async function findRecreationBlocker(
  { set, pod, claim }: Recreation,
  call: ClientCall,
): Promise<Refusal | undefined> {
  const holder = await findHolder(claim, pod, call);
  if (holder) return { message: describeHolder(claim, holder), isRightMissing: false };
  const refusal = set && (await findClaimRefusal({ set, pod, leaving: claim }, call));
  if (!refusal) return undefined;
  const cause = refusal.isRightMissing ? "the operator cannot test" : "Kubernetes would refuse";
  return { ...refusal, message: `${cause} its new claim: ${refusal.message}` };
}
