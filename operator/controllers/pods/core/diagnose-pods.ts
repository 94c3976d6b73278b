/** Diagnoses why the pods of a role are not ready, from the status of the pods and their claims. Pure. */

import { COMPONENT_LABEL, type Role } from "../../../resources/child-names.ts";
import type { Claim, ClusterObservation, Pod } from "../../core/cluster-observation.ts";
import type { ReadyReason } from "../../core/reasons/ready-reasons.ts";
import { wasBound } from "../../volumes/core/unbound-claims.ts";
import { STORAGE_FIELDS, type VolumeRole } from "../../volumes/core/volume-roles.ts";
import { isReady, podsOf, setsOf } from "./node-sets.ts";
import { endOf } from "./pod-ends.ts";

export interface Diagnosis {
  readonly reason: ReadyReason;
  readonly message: string;
}

const PULL_REASONS: ReadonlySet<string> = new Set([
  "ErrImagePull",
  "ImagePullBackOff",
  "InvalidImageName",
  "ErrImageNeverPull",
]);
const CRASH_REASONS: ReadonlySet<string> = new Set([
  "CrashLoopBackOff",
  "CreateContainerConfigError",
  "RunContainerError",
]);

/** Returns the first problem among the role's pods, or undefined if they are just starting normally. */
export function diagnosePods(observation: ClusterObservation, role: Role): Diagnosis | undefined {
  const unready = podsOf(observation, role).filter((pod) => !isReady(pod));
  const found = unready.map(diagnosePod).find((diagnosis) => diagnosis !== undefined);
  const pending = observation.claims.find(({ metadata, status }) => {
    const isOfRole = metadata.labels?.[COMPONENT_LABEL] === role && status?.phase === "Pending";
    // Report a Pending claim only if its pod exists and is Pending too. Without a pod, it is normal for a claim to stay unbound.
    return isOfRole && unready.some((pod) => isPending(pod) && metadata.name?.endsWith(`-${pod.metadata.name}`));
  });
  const unbound = pending && role !== "manager" ? describeUnbound(observation, role, pending) : undefined;
  if (found?.reason === "PodUnschedulable" && unbound !== undefined) {
    if (UNBOUND_CLAIM.test(found.message)) return { reason: "WaitingForVolumes", message: unbound };
    const name = pending?.spec?.storageClassName;
    return name ? { ...found, message: `${found.message} (its claim of StorageClass "${name}" is not bound)` } : found;
  }
  if (found) return found;
  const unreachable = unready.map((pod) => findUnreachable(pod, observation.nowMs)).find((one) => one !== undefined);
  if (unreachable) return unreachable;
  return unbound === undefined ? findBlockedSet(observation, role) : { reason: "WaitingForVolumes", message: unbound };
}

/** The scheduler's message for an unbound claim. It also appears if the claim's StorageClass does not exist. */
export const UNBOUND_CLAIM = /unbound immediate PersistentVolumeClaims/;
/**
 * Kubernetes sets this annotation on a claim once it has found the StorageClass.
 * The operator may not read StorageClasses, so it uses the annotation to see whether the class exists.
 */
const PROVISIONER = "volume.kubernetes.io/storage-provisioner";

/** How long Kubernetes may take to pass a new claim to its provisioner. */
const CLASS_LOOKUP_MS = 10_000;

/** Whether a claim, or the pod that it was created with, is so new that a valid StorageClass still looks like a missing one. */
export function isAwaitingClass({ metadata }: Pick<Claim, "metadata">, nowMs: number): boolean {
  return nowMs - Date.parse(metadata.creationTimestamp ?? "") < CLASS_LOOKUP_MS;
}

function describeUnbound(observation: ClusterObservation, role: VolumeRole, { metadata, spec }: Claim): string {
  const name = spec?.storageClassName;
  const provisioner = metadata.annotations?.[PROVISIONER];
  let cause = `StorageClass "${name}" does not exist or provisions no volume (kubectl get storageclass)`;
  if (name === undefined) cause = "it names no StorageClass, and Kubernetes has no default one";
  else if (name === "") cause = "its StorageClass is empty, and no PersistentVolume matches it";
  else if (provisioner !== undefined) {
    cause = `the provisioner ${provisioner} of StorageClass "${name}" has not created a volume yet (kubectl describe pvc)`;
  } else if (isAwaitingClass({ metadata }, observation.nowMs)) cause = `waiting for a volume of StorageClass "${name}"`;
  const remedy = wasBound(observation, role)
    ? ""
    : `. ${STORAGE_FIELDS[role]}.storageClassName can still be changed, and the size can be raised`;
  return `the claim ${metadata.name} is not bound: ${cause}${remedy}`;
}

function isPending({ status }: Pod): boolean {
  return status?.phase === "Pending";
}

function statusesOf({ status }: Pod) {
  return [...(status?.initContainerStatuses ?? []), ...(status?.containerStatuses ?? [])];
}

/** Returns the reason why a pod is not ready, or undefined if it is just starting normally. */
export function diagnosePod(pod: Pod): Diagnosis | undefined {
  const name = pod.metadata.name ?? "";
  const scheduled = pod.status?.conditions?.find(({ type }) => type === "PodScheduled");
  if (scheduled?.status === "False" && scheduled.reason === "Unschedulable") {
    return { reason: "PodUnschedulable", message: `${name}: ${scheduled.message ?? "no Kubernetes node fits"}` };
  }
  for (const status of statusesOf(pod)) {
    const { state, lastState, image } = status;
    const waiting = state?.waiting;
    if (waiting?.reason === undefined) continue;
    if (PULL_REASONS.has(waiting.reason))
      return { reason: "ImagePullFailed", message: `${name}: ${image}: ${waiting.reason}` };
    if (CRASH_REASONS.has(waiting.reason)) {
      const reported = lastLineOf(lastState?.terminated?.message ?? "") || "its log says why";
      return {
        reason: "PodCrashing",
        message: `${name}: ${waiting.reason}; ${endOf(pod, status)?.message ?? reported}`,
      };
    }
  }
  return undefined;
}

const STUCK_MS = 30_000;

/** Whether the pod's grace period ended a while ago, and its Kubernetes node has not confirmed that the pod stopped. */
export function isStuckEnding({ metadata }: Pod, nowMs: number): boolean {
  return nowMs - Date.parse(metadata.deletionTimestamp ?? "") > STUCK_MS;
}

/**
 * Detects a pod whose Kubernetes node is down or cut off.
 * This needs no permission to read Nodes, because the pod shows one of two symptoms:
 * - It is stuck terminating.
 * - It has `Ready=False` without a reason, while the kubelet's last report still says `ContainersReady=True`.
 */
export function findUnreachable(
  pod: Pod,
  nowMs: number,
  remedy = "the pod recovers when that node does",
): Diagnosis | undefined {
  const { metadata, spec, status } = pod;
  const node = `the Kubernetes node ${spec?.nodeName}`;
  const condition = (wanted: string) => status?.conditions?.find(({ type }) => type === wanted);
  const ready = condition("Ready");
  const hasNoReason = ready?.status === "False" && (ready.reason ?? "") === "";
  const isStuck = isStuckEnding(pod, nowMs);
  if (!isStuck && !(hasNoReason && condition("ContainersReady")?.status === "True")) return undefined;
  const what = isStuck
    ? `is being deleted, and ${node} has not confirmed that it stopped`
    : `runs on ${node}, which is unreachable`;
  return { reason: "PodUnreachable", message: `${metadata.name} ${what}; ${remedy}` };
}

/** Returns the last line of a container's output, cut to 500 characters. */
export function lastLineOf(text: string): string {
  return text.trimEnd().split("\n").at(-1)?.slice(0, 500) ?? "";
}

/** A pod that has been missing for less than this is assumed to be in the process of creation. */
export const MISSING_MS = 10_000;

/** Reports the first StatefulSet of the role for which the operator has found what blocks a pod or its claim. */
export function findBlockedSet(observation: ClusterObservation, role: Role): Diagnosis | undefined {
  for (const set of setsOf(observation, role)) {
    const why = observation.refusals?.get(set.metadata.name ?? "");
    if (why === undefined) continue;
    return { reason: "PodsRefused", message: `StatefulSet ${set.metadata.name} cannot create its pods: ${why}` };
  }
  return undefined;
}
