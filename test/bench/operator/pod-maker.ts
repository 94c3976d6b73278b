/**
 * Replaces the StatefulSet controller and the kubelets, which could not handle the benchmark's number of clusters.
 * Between `start` and `stop`, it polls the StatefulSets and updates their status. For each new StatefulSet, it creates the pods
 * as Ready and the volume claims as Bound. It does not recreate pods that are deleted.
 */

import { setTimeout as pass } from "node:timers/promises";
import type { KubeApi, KubeObject } from "../../kube/control-plane/kube-api.ts";

interface StatefulSet extends KubeObject {
  readonly metadata: KubeObject["metadata"] & { readonly generation: number };
  readonly spec: {
    readonly replicas: number;
    readonly template: {
      readonly metadata: { readonly labels: object; readonly annotations?: object };
      readonly spec: { readonly volumes?: readonly object[] };
    };
    readonly volumeClaimTemplates?: readonly { readonly metadata: { readonly name: string }; readonly spec: object }[];
  };
}

const WORKERS = 16;
const POLL_EVERY_MS = 2000;
const NOW = `${new Date().toISOString().slice(0, 19)}Z`;
const REVISION = "bench";

export class PodMaker {
  readonly #api: KubeApi;
  readonly #namespace: string;
  /** The last generation that was handled for each StatefulSet, by UID. */
  readonly #done = new Map<string, number>();
  #isStopping = false;
  #working: Promise<void> = Promise.resolve();

  constructor(api: KubeApi, namespace: string) {
    this.#api = api;
    this.#namespace = namespace;
  }

  start(): void {
    this.#isStopping = false;
    this.#working = this.#work();
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#working;
  }

  async #work(): Promise<void> {
    while (!this.#isStopping) {
      const sets = await this.#api.list<StatefulSet>(`${this.#path("apis/apps/v1", "statefulsets")}?resourceVersion=0`);
      const due = sets.filter(({ metadata }) => this.#done.get(metadata.uid) !== metadata.generation);
      await Promise.all(Array.from({ length: WORKERS }, () => this.#drain(due)));
      await pass(POLL_EVERY_MS);
    }
  }

  async #drain(due: StatefulSet[]): Promise<void> {
    for (let set = due.pop(); set && !this.#isStopping; set = due.pop()) await this.#make(set);
  }

  async #make(set: StatefulSet): Promise<void> {
    const { name, uid, generation } = set.metadata;
    const { replicas } = set.spec;
    if (!this.#done.has(uid)) {
      for (let ordinal = 0; ordinal < replicas; ordinal++) await this.#makePod(set, `${name}-${ordinal}`);
    }
    const counts = { replicas, readyReplicas: replicas, availableReplicas: replicas };
    const revisions = { currentRevision: REVISION, updateRevision: REVISION };
    const status = { ...counts, ...revisions, updatedReplicas: replicas, observedGeneration: generation };
    await this.#api.patch(`${this.#path("apis/apps/v1", "statefulsets")}/${name}/status`, { status });
    this.#done.set(uid, generation);
  }

  async #makePod(set: StatefulSet, name: string): Promise<void> {
    const { template, volumeClaimTemplates = [] } = set.spec;
    const claims = volumeClaimTemplates.map((claim) => ({ claim, claimName: `${claim.metadata.name}-${name}` }));
    for (const { claim, claimName } of claims) {
      const body = { apiVersion: "v1", kind: "PersistentVolumeClaim", ...claim };
      const path = this.#path("api/v1", "persistentvolumeclaims");
      await this.#api.post(path, { ...body, metadata: { ...claim.metadata, name: claimName }, status: undefined });
      const bound = {
        phase: "Bound",
        capacity: (claim.spec as { resources: { requests: object } }).resources.requests,
      };
      await this.#api.patch(`${path}/${claimName}/status`, { status: bound });
    }
    const owner = { apiVersion: "apps/v1", kind: "StatefulSet", name: set.metadata.name, uid: set.metadata.uid };
    const labels = { ...template.metadata.labels, "controller-revision-hash": REVISION };
    const volumes = claims.map(({ claim, claimName }) => ({
      name: claim.metadata.name,
      persistentVolumeClaim: { claimName },
    }));
    await this.#api.post(this.#path("api/v1", "pods"), {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { ...template.metadata, name, labels, ownerReferences: [{ ...owner, controller: true }] },
      // No scheduler has this name, so the real scheduler ignores the pod.
      spec: { ...template.spec, schedulerName: "bench", volumes: [...(template.spec.volumes ?? []), ...volumes] },
    });
    const conditions = ["Initialized", "PodScheduled", "ContainersReady", "Ready"].map((type) => {
      return { type, status: "True", lastTransitionTime: NOW };
    });
    const status = { phase: "Running", podIP: "198.51.100.9", startTime: NOW, conditions };
    await this.#api.patch(`${this.#path("api/v1", "pods")}/${name}/status`, { status });
  }

  #path(root: string, plural: string): string {
    return `/${root}/namespaces/${this.#namespace}/${plural}`;
  }
}
