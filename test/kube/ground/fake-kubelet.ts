/**
 * A kubelet for pods of PikaClusters on a control plane without nodes: it marks pods ready, and is what would run in
 * them. Behind the manager pods of a cluster is one real manager on an embedded store, or, where somebody else runs its
 * etcd, on that, as the first pod says (etcd-manager.ts): those pods are as ready as it is. Behind each node pod is a node's
 * real agent, which registers, reports all replicas as in sync and hands slots over when it is asked to.
 * A node keeps its id with its volume, until it is told
 * that it is retired or `loseVolume(pod)` empties that: it is a new one then.
 * What runs in pods follows the cluster's Secret, as by a mounted file, but at once.
 * `hold(pod)` keeps a pod from getting ready until `release(pod)`.
 * A pod that was ready ends as a real one does, not at once: by a finalizer it stays for a while, and until no budget counts
 * it as about to be evicted. Budgets count by name, for up to two minutes: a pod of a StatefulSet that were back at once would
 * count, and so would one whose predecessor somebody else was about to evict.
 */

import { splitSecrets } from "../../../node/base/auth/cluster-secret.ts";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { changedReplySchema } from "../../../node/meta/api/leadership-api.ts";
import type { NodeLoad } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { ManagerClient } from "../../../operator/manager/api/client.ts";
import type { Manager } from "../../../operator/manager/manager.ts";
import type { MetadataStore } from "../../../operator/manager/store/metadata-store.ts";
import { freePort } from "../../support/free-port.ts";
import { Playground, type RunningNode } from "../../support/managers/managers.ts";
import { waitFor } from "../../support/wait-for.ts";
import { WatchedList } from "../cluster/watched-list.ts";
import type { KubeApi, KubeObject } from "../control-plane/kube-api.ts";
import { EtcdManager, isOnExternalEtcd, type ManagerPod, type ManagerWaits } from "./etcd-manager.ts";

export interface Pod extends KubeObject {
  readonly spec: {
    readonly volumes?: readonly { readonly persistentVolumeClaim?: { readonly claimName: string } }[];
    readonly containers?: readonly { readonly env?: readonly Variable[]; readonly args?: readonly string[] }[];
  };
  readonly status?: { readonly conditions?: readonly { readonly type: string; readonly status: string }[] };
}

interface Variable {
  readonly name: string;
  readonly valueFrom?: { readonly fieldRef?: { readonly fieldPath: string } };
}

interface Budget extends KubeObject {
  readonly status?: { readonly disruptedPods?: Readonly<Record<string, string>> };
}

interface Values extends KubeObject {
  readonly data?: Readonly<Record<string, string>>;
}

const clock = new SystemClock();
const POLL_EVERY_MS = 100;
/** So long a pod needs to end, at least. */
const ENDING_MS = 700;
/** What managers wait for: a node is lost soon, but not while this process or the machine is busy for a few seconds. */
const HASTE = { leaseTtlMs: 6000, heartbeatMs: 300, grantMs: 4000 };
const PATIENCE = { leaseTtlMs: 30_000, heartbeatMs: 500, grantMs: 10_000 };
const CLUSTER = "pika.io/cluster";
const FINALIZER = "pika.io/fake-kubelet";
const COMPONENT = "app.kubernetes.io/component";

interface KeptManager {
  readonly manager: Manager;
  readonly secrets: readonly string[];
  /** UID of the StatefulSet of its pods: another cluster of the name has another one. */
  readonly set: string;
}

export class FakeKubelet {
  readonly #api: KubeApi;
  readonly #namespace: string;
  readonly #pods: WatchedList<Pod>;
  readonly #secretObjects: WatchedList<Values>;
  readonly #play = new Playground();
  /** By the UID of a pod: when it was first seen to be ending. */
  readonly #endsSinceMs = new Map<string, number>();
  readonly #held = new Set<string>();
  readonly #managers = new Map<string, KeptManager>();
  /** The lines of each cluster's Secret, by cluster: all that runs holds these same arrays. */
  readonly #secrets = new Map<string, string[]>();
  /** Where each cluster's manager listens: nodes that run find the next pod's there. */
  readonly #ports = new Map<string, number>();
  /** Of clusters whose etcd somebody else runs. */
  readonly #onEtcd = new Map<string, EtcdManager>();
  /** What a cluster's etcd would keep, by the UID of its first member's volume. */
  readonly #stores = new Map<string, MetadataStore>();
  /** By pod; the identity outlives it, by the UID of its volume. */
  readonly #nodes = new Map<string, { readonly uid: string; readonly volume: string; readonly node: RunningNode }>();
  readonly #identities = new Map<
    string,
    { readonly name: string; readonly nodeId: NodeId; readonly directory: string }
  >();
  /** What was said last of a pod's container, by the pod's UID. */
  readonly #reported = new Map<string, string>();
  #isStopping = false;
  #working: Promise<void> = Promise.resolve();
  /** What each node says of its load with each heartbeat. */
  load: (topology: Topology | undefined) => Partial<NodeLoad> = () => ({});
  /** What the node of a pod reports about its storage engine. */
  storageOf: (pod: Pod) => NodeLoad["storage"] = () => undefined;
  /** What the downward API gives a pod as `spec.nodeName`. */
  machineOf: (pod: string) => string | undefined = () => undefined;
  /** Its managers wait for nodes longer than real ones do: nobody is late on a busy machine. */
  isPatient = false;
  /** Whether a pod starts only once its claim is bound, as on a real kubelet. */
  awaitsVolumes = false;
  /** While this is true, no copy to a new replica ends. */
  holdsCopies = false;
  /** While this is false, no leader steps down. */
  handsOver = true;
  /** What went wrong last, for a test that waits in vain. */
  fault: unknown;

  constructor(api: KubeApi, namespace: string) {
    this.#api = api;
    this.#namespace = namespace;
    this.#pods = new WatchedList(api, this.#path("pods"));
    this.#secretObjects = new WatchedList(api, this.#path("secrets"));
  }

  start(): void {
    this.#pods.start();
    this.#secretObjects.start();
    this.#working = this.#work();
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#working;
    await Promise.all([this.#pods.stop(), this.#secretObjects.stop()]);
    for (const pod of await this.#api.list<Pod>(this.#path("pods"))) await this.#letGo(pod);
    await this.#play.stop();
  }

  hold(pod: string): void {
    this.#held.add(pod);
  }

  release(pod: string): void {
    this.#held.delete(pod);
  }

  /** Shows a held pod as running and not ready. The scheduler would otherwise keep calling it unschedulable. */
  async markStarting(name: string): Promise<void> {
    // The scheduler writes its verdict even if the pod was bound meanwhile.
    const isJudged = async () =>
      (await this.#api.get<Pod>(this.#path("pods", name))).status?.conditions?.some(
        ({ type }) => type === "PodScheduled",
      );
    await waitFor(isJudged, { what: `the scheduler's verdict on ${name}` });
    const target = { apiVersion: "v1", kind: "Node", name: "fake" };
    await this.#api.post(this.#path("pods", `${name}/binding`), {
      apiVersion: "v1",
      kind: "Binding",
      metadata: { name },
      target,
    });
    await this.#mark(await this.#api.get<Pod>(this.#path("pods", name)), false);
  }

  /** What was on the volume of a pod's claim is gone, for its next start. */
  loseVolume(pod: string): void {
    for (const [volume, { name }] of this.#identities) if (name === pod) this.#identities.delete(volume);
  }

  /** The manager of a cluster, once its pods run. */
  manager(cluster: string): Manager | undefined {
    return this.#managers.get(cluster)?.manager;
  }

  /** What each running node knows of its cluster, by pod. */
  topologies(): ReadonlyMap<string, Topology | undefined> {
    return new Map([...this.#nodes].map(([pod, { node }]) => [pod, node.agent.current()]));
  }

  /** The agent of a running node, through which a test can relay what a client of that node would ask. */
  agent(pod: string): RunningNode["agent"] | undefined {
    return this.#nodes.get(pod)?.node.agent;
  }

  /** A client of a cluster's manager, as a person's tools would be. */
  connect(cluster: string, secret: string): ManagerClient {
    const managers = [this.#managers.get(cluster)?.manager.url ?? ""];
    return new ManagerClient({ managers, secret: secret.trim(), caller: "test" }, clock);
  }

  async #work(): Promise<void> {
    while (!this.#isStopping) {
      try {
        await this.#poll();
      } catch (error) {
        this.fault = error;
      }
      await delay(clock, POLL_EVERY_MS);
    }
  }

  #path(kind: string, name = ""): string {
    return `/api/v1/namespaces/${this.#namespace}/${kind}${name === "" ? "" : `/${name}`}`;
  }

  /** The lines that the Secret has now; those from before where it is not there, as in a file that is mounted. */
  #readSecrets(cluster: string): string[] {
    const kept = this.#secrets.get(cluster) ?? [];
    const { data } = this.#secretObjects.objects.get(`${cluster}-secret`) ?? {};
    const lines = splitSecrets(Buffer.from(data?.secret ?? "", "base64").toString());
    if (lines.length > 0) kept.splice(0, kept.length, ...lines);
    this.#secrets.set(cluster, kept);
    return kept;
  }

  async #poll(): Promise<void> {
    for (const cluster of this.#managers.keys()) this.#readSecrets(cluster);
    const pods = this.#pods.all;
    for (const [name, { uid, volume, node }] of this.#nodes) {
      const isRetired = node.fatal.some(({ code }) => code === "NodeRetired");
      if (isRetired) this.#identities.delete(volume);
      if (!isRetired && pods.some(({ metadata }) => metadata.uid === uid && metadata.deletionTimestamp === undefined))
        continue;
      this.#nodes.delete(name);
      await node.agent.stop();
    }
    if (this.handsOver) for (const { node } of this.#nodes.values()) stepDown(node);
    await this.#endManagers(pods);
    await this.#endPods(pods.filter(({ metadata }) => metadata.deletionTimestamp !== undefined));
    for (const pod of pods) {
      const { name, labels, deletionTimestamp } = pod.metadata;
      const cluster = labels?.[CLUSTER];
      if (cluster === undefined || deletionTimestamp !== undefined || this.#held.has(name)) continue;
      if (this.awaitsVolumes && !(await this.#hasVolume(pod))) continue;
      if (labels?.[COMPONENT] === "manager" && isOnExternalEtcd(pod)) {
        await this.#keepOnEtcd(pod, cluster);
        continue;
      }
      if (labels?.[COMPONENT] === "manager" && !(await this.#runManager(pod, cluster))) continue;
      if (labels?.[COMPONENT] === "node" && !(await this.#runNode(pod, cluster))) continue;
      if (pod.status?.conditions?.some(({ type, status }) => type === "Ready" && status === "True")) continue;
      await this.#mark(pod, true);
    }
  }

  async #hasVolume({ metadata: { name, labels, finalizers } }: Pod): Promise<boolean> {
    const role = labels?.[COMPONENT];
    if (role === "manager" || finalizers?.includes(FINALIZER)) return true;
    const path = this.#path("persistentvolumeclaims", role === "volume-trial" ? `${name}-scratch` : `data-${name}`);
    const claim = await this.#api.get<{ status?: { phase?: string } }>(path).catch(() => undefined);
    return claim?.status?.phase === "Bound";
  }

  async #endManagers(pods: readonly Pod[]): Promise<void> {
    const podsOf = (cluster: string) =>
      pods.filter(({ metadata: { labels } }) => labels?.[CLUSTER] === cluster && labels[COMPONENT] === "manager");
    for (const [cluster, { manager, set }] of this.#managers) {
      if (podsOf(cluster).some((pod) => setOf(pod) === set)) continue;
      this.#managers.delete(cluster);
      await manager.stop();
    }
    // Kept for its port: nodes find the next pod's manager where the last one was.
    for (const [cluster, onEtcd] of this.#onEtcd) if (podsOf(cluster).length === 0) await onEtcd.stop();
  }

  /** Reports the manager pod's state if it has changed. */
  async #keepOnEtcd(pod: Pod & ManagerPod, cluster: string): Promise<void> {
    const onEtcd = this.#onEtcd.get(cluster) ?? new EtcdManager(this.#api, this.#play, this.#waits);
    this.#onEtcd.set(cluster, onEtcd);
    const { isReady, container } = await onEtcd.keep(pod);
    const { manager } = onEtcd;
    if (manager) this.#managers.set(cluster, { manager, secrets: [await onEtcd.secret()], set: setOf(pod) });
    const reported = JSON.stringify({ isReady, container });
    if (this.#reported.get(pod.metadata.uid) === reported) return;
    await this.#mark(pod, isReady, [container]);
    this.#reported.set(pod.metadata.uid, reported);
  }

  /** Whether it runs: not before its cluster's metadata have a volume. */
  async #runManager(pod: Pod, cluster: string): Promise<boolean> {
    if (this.#managers.has(cluster)) return true;
    const volume = await this.#etcdVolume(cluster);
    if (volume === undefined) return false;
    const config = await this.#api.get<Values>(this.#path("configmaps", `${cluster}-manager`));
    const secrets = this.#readSecrets(cluster);
    if (secrets.length === 0) return false;
    const { PIKA_NEW_CLUSTER_ID: newClusterId, PIKA_CLUSTER_ID: clusterId } = config.data ?? {};
    const store = this.#stores.get(volume) ?? (await this.#play.embedded());
    this.#stores.set(volume, store);
    const { manager } = await this.#play.manager(store, {
      // Another worker could be given an ephemeral port while the manager is down.
      port: this.#ports.get(cluster) ?? (await freePort()),
      prefix: `/pika/${this.#namespace}/${cluster}`,
      secrets,
      ...this.#waits,
      ...(newClusterId === undefined ? {} : { newClusterId }),
      ...(clusterId === undefined ? {} : { clusterId }),
    });
    this.#managers.set(cluster, { manager, secrets, set: setOf(pod) });
    this.#ports.set(cluster, Number(new URL(manager.url).port));
    return true;
  }

  get #waits(): ManagerWaits {
    return this.isPatient ? PATIENCE : HASTE;
  }

  /** Where its metadata are. */
  async #etcdVolume(cluster: string): Promise<string | undefined> {
    const claims = await this.#api.list<KubeObject>(this.#path("persistentvolumeclaims"));
    return claims.find(({ metadata }) => metadata.name === `data-${cluster}-etcd-0`)?.metadata.uid;
  }

  /**
   * Whether it is ready: as with a real node, not before this process has registered. Until then the manager reports the
   * previous process as ready, and the operator would restart the next pod too early.
   */
  async #runNode(pod: Pod, cluster: string): Promise<boolean> {
    const running = this.#managers.get(cluster);
    if (!running) return false;
    const { name, uid, labels } = pod.metadata;
    const started = this.#nodes.get(name);
    if (started) return started.node.agent.isConfirmed;
    const claim = pod.spec.volumes?.find((volume) => volume.persistentVolumeClaim)?.persistentVolumeClaim?.claimName;
    const volume = await this.#api.get<KubeObject>(this.#path("persistentvolumeclaims", claim ?? ""));
    const identity = this.#identities.get(volume.metadata.uid);
    const zone = labels?.["pika.io/zone"] ?? "";
    const load = () => ({ storage: this.storageOf(pod), ...this.load(this.#nodes.get(name)?.node.agent.current()) });
    const variable = pod.spec.containers?.[0]?.env?.find((one) => one.name === "PIKA_MACHINE");
    const machine = variable?.valueFrom?.fieldRef?.fieldPath === "spec.nodeName" ? this.machineOf(name) : undefined;
    const given = { name, zone, machine, secret: running, load, holdsCopies: () => this.holdsCopies, ...identity };
    const node = await this.#play.node([running.manager.url], given);
    const volumeUid = volume.metadata.uid;
    this.#identities.set(volumeUid, { name, nodeId: node.nodeId, directory: node.directory });
    this.#nodes.set(name, { uid, volume: volumeUid, node });
    return false;
  }

  async #endPods(ending: readonly Pod[]): Promise<void> {
    if (ending.length === 0) return;
    const budgets = await this.#api.list<Budget>(`/apis/policy/v1/namespaces/${this.#namespace}/poddisruptionbudgets`);
    const counted = new Set(budgets.flatMap(({ status }) => Object.keys(status?.disruptedPods ?? {})));
    const nowMs = clock.monotonicMs();
    for (const pod of ending) {
      const { name, uid } = pod.metadata;
      const endsSinceMs = this.#endsSinceMs.get(uid) ?? nowMs;
      this.#endsSinceMs.set(uid, endsSinceMs);
      if (!counted.has(name) && nowMs - endsSinceMs >= ENDING_MS) await this.#letGo(pod);
    }
  }

  async #letGo({ metadata: { name, uid, finalizers } }: Pod): Promise<void> {
    if (finalizers?.includes(FINALIZER) !== true) return;
    await this.#api.patch(this.#path("pods", name), { metadata: { uid, finalizers: null } });
  }

  /** Refused where another pod has the name by now. */
  async #mark({ metadata: { name, uid } }: Pod, isReady: boolean, containers?: readonly object[]): Promise<void> {
    if (isReady) await this.#api.patch(this.#path("pods", name), { metadata: { uid, finalizers: [FINALIZER] } });
    const now = new Date().toISOString().slice(0, 19);
    const conditions = ["Initialized", "PodScheduled", "ContainersReady", "Ready"].map((type) => {
      const isSo = isReady || type === "Initialized" || type === "PodScheduled";
      return { type, status: isSo ? "True" : "False", lastTransitionTime: `${now}Z` };
    });
    const status = { phase: "Running", conditions, ...(containers && { containerStatuses: containers }) };
    await this.#api.patch(this.#path("pods", `${name}/status`), { metadata: { uid }, status });
  }
}

function setOf({ metadata }: Pod): string {
  return metadata.ownerReferences?.[0]?.uid ?? "";
}

/** A call that fails is made again at the next poll. */
function stepDown({ agent, nodeId }: RunningNode): void {
  const slots = [...(agent.current()?.assignments ?? [])].flatMap(([table, assignments]) =>
    assignments.flatMap(({ successor, replicas, leader, term }, slot) =>
      successor !== undefined && replicas[leader]?.node === nodeId ? [[table, slot, term]] : [],
    ),
  );
  const call = { schema: changedReplySchema, body: { ...agent.caller, slots } };
  if (slots.length > 0) agent.ask("POST", "/v1/nodes/stepped-down", call).catch(() => {});
}
