/**
 * The types of the Kubernetes objects that `kubectl pika` reads,
 * and helpers that summarize the state of a pod or a cluster. Pure.
 */

import { countOf } from "../../node/base/text/count-of.ts";
import { escapeControls } from "../../node/base/text/escape-controls.ts";
import type { Finding } from "../../node/meta/api/findings-api.ts";
import { specInForce } from "../api/v1alpha1/cluster/stored-spec.ts";
import type { SecretKeyRef } from "../api/v1alpha1/passwords.ts";
import type { PasswordHolder } from "../api/v1alpha1/table/password-ref.ts";
import type { DeclaredTable } from "../cli/prompt/table-login.ts";
import { arePodsBlocked } from "../diagnosis/blocked-pods.ts";
import { makeFinding } from "../diagnosis/finding.ts";
import { findSingleControlPlane } from "../diagnosis/rules/single-control-plane.ts";
import { COMPONENT_LABEL } from "../resources/child-names.ts";

type Texts = Readonly<Record<string, string>>;

export interface NamedObject {
  readonly metadata: {
    readonly name: string;
    readonly namespace: string;
    readonly uid?: string;
    readonly generation?: number;
    readonly labels?: Texts;
    readonly annotations?: Texts;
    readonly deletionTimestamp?: string;
  };
}

export interface Condition {
  readonly type: string;
  readonly status: string;
  readonly reason?: string;
  readonly message?: string;
}

export interface WithConditions {
  readonly status?: { readonly conditions?: readonly Condition[] };
}

export interface ClusterObject extends NamedObject {
  readonly spec: {
    readonly suspend?: boolean;
    readonly update?: { readonly paused?: boolean; readonly maxUnavailable?: number };
    readonly manager?: { readonly replicas?: number };
    readonly auth?: { readonly adminSecretRef?: SecretKeyRef };
    readonly backup?: object;
  };
  readonly status?: {
    readonly observedGeneration?: number;
    readonly acceptedSpec?: string;
    readonly clusterID?: string;
    readonly images?: { readonly pika?: string };
    readonly featureLevel?: string;
    readonly managerLeader?: string;
    readonly conditions?: readonly Condition[];
    readonly tls?: {
      readonly clients?: { readonly mode?: string; readonly host?: string; readonly requiresCertificate?: boolean };
    };
  };
}

/** A PikaTable or a PikaBackup. */
export interface MemberObject extends NamedObject {
  readonly spec: Omit<DeclaredTable, "name" | "users"> &
    PasswordHolder["spec"] & { readonly replicaOf?: object; readonly users?: readonly MemberUser[] };
  readonly status?: NonNullable<WithConditions["status"] & PasswordHolder["status"]> & {
    readonly binding?: { readonly name?: string };
  };
}

type MemberUser = NonNullable<DeclaredTable["users"]>[number] & { readonly connectionSecret?: string };

export interface ContainerStatus {
  readonly name: string;
  readonly containerID?: string;
  readonly restartCount: number;
  readonly state?: {
    readonly running?: object;
    readonly waiting?: { readonly reason?: string };
    readonly terminated?: { readonly reason?: string; readonly exitCode?: number };
  };
  readonly lastState?: { readonly terminated?: object };
}

export interface Pod extends NamedObject {
  readonly spec: {
    readonly nodeName?: string;
    readonly securityContext?: { readonly runAsUser?: number; readonly runAsGroup?: number; readonly fsGroup?: number };
    readonly containers: readonly {
      readonly name: string;
      readonly image?: string;
      readonly args?: readonly string[];
    }[];
  };
  readonly status?: {
    readonly phase?: string;
    /** Why the kubelet ended or refused the pod, such as `Evicted`. */
    readonly reason?: string;
    readonly message?: string;
    readonly podIP?: string;
    readonly conditions?: readonly Condition[];
    readonly containerStatuses?: readonly ContainerStatus[];
    readonly initContainerStatuses?: readonly ContainerStatus[];
  };
}

export function conditionOf(object: WithConditions, type: string): Condition | undefined {
  return object.status?.conditions?.find((condition) => condition.type === type);
}

export function describeCondition(condition: Condition | undefined): string {
  return escapeControls([condition?.reason, condition?.message].filter(Boolean).join(": "));
}

export function tableNameOf({ metadata, spec }: MemberObject): string {
  return spec.tableName || metadata.name;
}

/** The name of the connection Secret of a table's user, or of the table itself. Undefined if that login has none. */
export function connectionSecretOf({ spec, status }: MemberObject, user: string | undefined): string | undefined {
  return user === undefined ? status?.binding?.name : spec.users?.find(({ name }) => name === user)?.connectionSecret;
}

export function roleOf({ metadata }: NamedObject): string {
  return metadata.labels?.[COMPONENT_LABEL] ?? "";
}

export function isReady(pod: Pod): boolean {
  return conditionOf(pod, "Ready")?.status === "True" && pod.metadata.deletionTimestamp === undefined;
}

/** The names of the running pods, the ready ones first. */
export function rankPods(pods: readonly Pod[]): string[] {
  const running = pods.filter(({ status }) => status?.phase === "Running");
  return running
    .toSorted((one, other) => Number(isReady(other)) - Number(isReady(one)))
    .map(({ metadata }) => metadata.name);
}

/** Returns `Ready`, or why the pod is not ready, such as `CrashLoopBackOff` or `Unschedulable: …`. */
export function describePod(pod: Pod): string {
  if (isReady(pod)) return "Ready";
  if (pod.metadata.deletionTimestamp !== undefined) return "Terminating";
  const scheduled = conditionOf(pod, "PodScheduled");
  if (scheduled?.status === "False") return describeCondition(scheduled);
  const { initContainerStatuses = [], containerStatuses = [], phase = "Pending" } = pod.status ?? {};
  const reasons = [...initContainerStatuses, ...containerStatuses].map(({ state }) => state?.waiting?.reason);
  return reasons.find(Boolean) ?? (phase === "Running" ? "NotReady" : phase);
}

const MAX_POD_FINDINGS = 10;

/** Findings about the pods and the PikaCluster, for `kubectl pika status`. */
export function listClusterFindings(cluster: ClusterObject, pods: readonly Pod[]): Finding[] {
  const unready = pods.filter((pod) => !isReady(pod) && pod.status?.phase !== "Succeeded");
  const more = `${countOf(unready.length - MAX_POD_FINDINGS, "more pod is", "more pods are")} not ready`;
  return [
    ...unready.slice(0, MAX_POD_FINDINGS).map(describeUnreadyPod),
    ...(unready.length > MAX_POD_FINDINGS ? [makeFinding("PodNotReady", { title: more, text: more })] : []),
    ...findUnreadyCluster(cluster),
    ...findSingleControlPlane(specInForce(cluster)),
  ];
}

function describeUnreadyPod(pod: Pod): Finding {
  const { name } = pod.metadata;
  return makeFinding("PodNotReady", {
    title: `Pod ${name} is not ready`,
    text: `pod ${name} is not ready: ${describePod(pod)}`,
    remedy: `check its events, and its log with \`pika logs ${name}\``,
    nodes: roleOf(pod) === "node" ? [name] : [],
  });
}

function findUnreadyCluster(cluster: ClusterObject): Finding[] {
  const ready = conditionOf(cluster, "Ready");
  if (ready?.status === "True") return [];
  const title = `PikaCluster ${cluster.metadata.name} is not ready`;
  const volumes = conditionOf(cluster, "ReplacingVolumes");
  const progress =
    volumes?.status === "True" && volumes.message !== ready?.message ? `; ${describeCondition(volumes)}` : "";
  const text = `${title}: ${ready ? describeCondition(ready) : "it has no status"}${progress}`;
  const remedy = ready ? "" : "check that the operator runs and watches this namespace";
  return [
    makeFinding(arePodsBlocked(cluster.status?.conditions) ? "PodsBlocked" : "ClusterNotReady", {
      title,
      text,
      remedy,
    }),
  ];
}
