/** Summarizes a namespace's state in one line for error messages. That line may be all that CI keeps of a failure. */

import type { V1ContainerState, V1ContainerStatus, V1Pod } from "@kubernetes/client-node";
import type { KubeObject } from "../control-plane/kube-api.ts";
import type { Condition } from "../ground/operator-ground.ts";
import { type Stage, SYSTEM } from "./stage.ts";

export interface Custom extends KubeObject {
  readonly metadata: KubeObject["metadata"] & { readonly generation: number };
  readonly status?: {
    readonly observedGeneration?: number;
    readonly clusterID?: string;
    readonly managerLeader?: string;
    readonly epoch?: number;
    readonly conditions?: readonly Condition[];
  };
}

/**
 * Describes the custom resources and pods, including the operator's pods.
 * The most useful facts come first, in case the line is truncated.
 */
export async function describeNamespace(stage: Stage, namespace: string): Promise<string> {
  const list = async <T>(path: string) => (await stage.get<{ readonly items: readonly T[] }>(path)).items;
  const ours = (plural: string) => list<Custom>(`/apis/pika.io/v1alpha1/namespaces/${namespace}/${plural}`);
  const podsIn = (name: string) => list<V1Pod>(`/api/v1/namespaces/${name}/pods`);
  const clusters = await ours("pikaclusters");
  const pods = [...(await podsIn(namespace)), ...(await podsIn(stage.namespaceOf(SYSTEM)))];
  const conditions = clusters.flatMap(({ status }) => status?.conditions ?? []);
  return [
    ...clusters.map(describeReadiness),
    ...pods.filter((pod) => !isWell(pod)).map(describePod),
    conditions.map(({ type, status, reason }) => `${type}=${status}/${reason}`).join(" "),
    ...(await ours("pikatables")).map(describeReadiness),
    `well: ${pods.filter(isWell).map(({ metadata }) => metadata?.name)}`,
  ]
    .join("; ")
    .replace(/\s+/g, " ");
}

function describeReadiness({ metadata, status }: Custom): string {
  const ready = status?.conditions?.find(({ type }) => type === "Ready");
  const age = status?.observedGeneration === metadata.generation ? "" : " (of an older generation)";
  return `${metadata.name}${age}: ${ready?.reason}${ready?.status === "True" ? "" : ` "${ready?.message.slice(0, 160)}"`}`;
}

function isWell({ metadata, status }: V1Pod): boolean {
  const isReady = status?.conditions?.some(({ type, status }) => type === "Ready" && status === "True") ?? false;
  const hasRestarted = status?.containerStatuses?.some(({ restartCount }) => restartCount > 0);
  return isReady && !hasRestarted && !metadata?.deletionTimestamp;
}

function describePod({ metadata, spec, status }: V1Pod): string {
  const first = status?.initContainerStatuses?.find(({ ready }) => !ready);
  const containers = first ? [first] : (status?.containerStatuses ?? []);
  const phase = metadata?.deletionTimestamp ? "Terminating" : status?.phase;
  return `${metadata?.name}@${spec?.nodeName ?? "nowhere"} ${phase} ${containers.map(describeContainer)}`;
}

function describeContainer({ name, ready, state, lastState, restartCount }: V1ContainerStatus): string {
  const past = restartCount === 0 ? "" : ` restarts=${restartCount} last=${describeState(lastState)}`;
  return `${name}=${ready ? "ready" : describeState(state)}${past}`;
}

function describeState({ running, waiting, terminated }: V1ContainerState = {}): string {
  if (terminated) return `exit ${terminated.exitCode} "${terminated.message?.slice(-100) ?? ""}"`;
  if (waiting) return waiting.reason ?? "created";
  return running ? "running" : "none";
}
