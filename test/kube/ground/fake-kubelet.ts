/**
 * A fake kubelet for the pods of PikaClusters, on a control plane without nodes.
 * It marks pods as ready, and runs their programs in the test's process:
 * - All manager pods of a cluster share one real manager with an embedded store. With an external etcd, the manager uses that
 *   etcd and the first pod's settings (etcd-manager.ts), and the pods are ready only while the manager is.
 * - Each node pod gets a real manager agent, the part of a node that talks to the managers. The agent registers, reports all
 *   replicas as in sync, and hands over slots on request.
 *
 * A node's id belongs to its volume. The node gets a new id after it is retired, or after `loseVolume(pod)`. Managers and nodes
 * see a change of the cluster secret at once. `hold(pod)` keeps a pod from becoming ready until `release(pod)`.
 *
 * A finalizer keeps a deleted pod that was ready in the Terminating state, like a real pod. The finalizer is removed after
 * `ENDING_MS`, once no PodDisruptionBudget lists the pod in `disruptedPods`. That list holds pod names for up to two minutes, so
 * a StatefulSet's replacement pod would count as disrupted if it appeared at once.
 */

import { splitSecrets } from "../../../node/base/auth/cluster-secret.ts";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { changedReplySchema } from "../../../node/meta/api/leadership-api.ts";
import type { NodeLoad } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { ManagerClient } from "../../../operator/manager/api/client.ts";
import { refusalOfError } from "../../../operator/manager/core/store-refusal.ts";
import type { Manager } from "../../../operator/manager/manager.ts";
import type { MetadataStore } from "../../../operator/manager/store/metadata-store.ts";
import { freePort } from "../../support/free-port.ts";
import { Playground, type RunningNode } from "../../support/managers/managers.ts";
import { waitFor } from "../../support/wait-for.ts";
import { WatchedList } from "../cluster/watched-list.ts";
import type { KubeApi, KubeObject } from "../control-plane/kube-api.ts";
import { EtcdManager, isOnExternalEtcd, type ManagerPod, type ManagerWaits } from "./etcd-manager.ts";
import type { Values } from "./object-shapes.ts";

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

const clock = new SystemClock();
const POLL_EVERY_MS = 100;
/** The minimum time that a deleted pod stays Terminating. */
const ENDING_MS = 700;
/**
 * The managers' timings.
 * A lost node is noticed soon, but a stall of a few seconds in this process or on the host is tolerated.
 */
const HASTE = { leaseTtlMs: 6000, heartbeatMs: 300, aliveMs: 4000 };
const PATIENCE = { leaseTtlMs: 30_000, heartbeatMs: 500, aliveMs: 10_000 };
const CLUSTER = "pika.io/cluster";
const FINALIZER = "pika.io/fake-kubelet";
const COMPONENT = "app.kubernetes.io/component";

interface KeptManager {
  readonly manager: Manager;
  readonly secrets: readonly string[];
  /** The UID of the managers' StatefulSet. It distinguishes a recreated cluster from an earlier one with the same name. */
  readonly set: string;
}

export class FakeKubelet {
  readonly #api: KubeApi;
  readonly #namespace: string;
  readonly #pods: WatchedList<Pod>;
  readonly #secretObjects: WatchedList<Values>;
  readonly #play = new Playground();
  /** The time at which each pod was first seen Terminating, by the pod's UID. */
  readonly #endsSinceMs = new Map<string, number>();
  readonly #held = new Set<string>();
  readonly #managers = new Map<string, KeptManager>();
  /**
   * The lines of each cluster's `<cluster>-secret`, by cluster name.
   * The manager and nodes share the array, so it is updated in place.
   */
  readonly #secrets = new Map<string, string[]>();
  /** The port of each cluster's manager. A restarted manager reuses it, so that running nodes can reconnect. */
  readonly #ports = new Map<string, number>();
  /** The managers of clusters with an external etcd, by cluster name. */
  readonly #onEtcd = new Map<string, EtcdManager>();
  /** The metadata stores that stand in for managed etcd clusters, by the UID of the first etcd member's PVC. */
  readonly #stores = new Map<string, MetadataStore>();
  /** The running nodes, by pod name. A node's identity outlives its pod, and is kept in `#identities` by the UID of its PVC. */
  readonly #nodes = new Map<string, { readonly uid: string; readonly volume: string; readonly node: RunningNode }>();
  readonly #identities = new Map<
    string,
    { readonly name: string; readonly nodeId: NodeId; readonly directory: string }
  >();
  /** The last container status that was written for each pod, as JSON, by the pod's UID. */
  readonly #reported = new Map<string, string>();
  #isStopping = false;
  #working: Promise<void> = Promise.resolve();
  /** Returns the load figures that each node reports in its heartbeats. */
  load: (topology: Topology | undefined) => Partial<NodeLoad> = () => ({});
  /** Returns the machine name that the downward API would give the pod as `spec.nodeName`. */
  machineOf: (pod: string) => string | undefined = () => undefined;
  /** Whether managers use much longer timeouts, so that a busy host does not make a node look dead. */
  isPatient = false;
  /** Whether a pod starts only once its claim is bound, as on a real kubelet. */
  awaitsVolumes = false;
  /** Whether a new claim gets the data of the last claim with its name, as from a retained volume. Set it before any pod starts. */
  retainsVolumes = false;
  /** The version that nodes report to the managers, instead of the playground's. */
  nodeVersion: string | undefined;
  /** While this is true, copies to new replicas do not finish. */
  holdsCopies = false;
  /** While this is false, leaders ignore the manager's requests to hand over their slots. */
  handsOver = true;
  /** The last error of the polling loop. It is added to the error message of a test that times out. */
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

  /** Marks a pod that `hold` keeps unready as Running. The scheduler would otherwise keep reporting it as unschedulable. */
  async markStarting(name: string): Promise<void> {
    // Wait for the scheduler's PodScheduled condition first. The scheduler writes it even if the pod was bound in the meantime.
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

  /** Simulates the loss of a pod's volume: at its next start, the node registers with a new id. */
  loseVolume(pod: string): void {
    for (const [volume, { name }] of this.#identities) if (name === pod) this.#identities.delete(volume);
  }

  /** Returns a cluster's manager, or undefined if it is not running. */
  manager(cluster: string): Manager | undefined {
    return this.#managers.get(cluster)?.manager;
  }

  /** Returns the topology that each running node knows, by pod name. */
  topologies(): ReadonlyMap<string, Topology | undefined> {
    return new Map([...this.#nodes].map(([pod, { node }]) => [pod, node.agent.current()]));
  }

  /** Returns the manager agent of a running node. A test can use it to send the manager requests in that node's name. */
  agent(pod: string): RunningNode["agent"] | undefined {
    return this.#nodes.get(pod)?.node.agent;
  }

  /** Creates a client for a cluster's manager, like the one that the command line tools use. */
  connect(cluster: string, secret: string): ManagerClient {
    const manager = this.manager(cluster);
    if (manager === undefined) throw new Error(`no manager of the cluster ${cluster} is running`);
    return new ManagerClient({ managers: [manager.url], secret: secret.trim(), caller: "test" }, clock);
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

  /**
   * Returns the current lines of the cluster secret.
   * If the Secret is missing, the previous lines remain, as in a mounted file.
   */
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
    // The stopped EtcdManager stays in the map, so that the next pod's manager reuses its port and the nodes can reconnect.
    for (const [cluster, onEtcd] of this.#onEtcd) if (podsOf(cluster).length === 0) await onEtcd.stop();
  }

  /** Runs the manager of a cluster with an external etcd, and updates the pod's status if the manager's state has changed. */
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

  /**
   * Starts the cluster's manager if necessary, and returns whether it runs.
   * It cannot start before etcd's PVC and the cluster secret exist.
   */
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
    const starting = this.#play.manager(store, {
      // Port 0 is avoided, because another test worker could be assigned that ephemeral port while the manager is down.
      port: this.#ports.get(cluster) ?? (await freePort()),
      prefix: `/pika/${this.#namespace}/${cluster}`,
      secrets,
      ...this.#waits,
      ...(newClusterId === undefined ? {} : { newClusterId }),
      ...(clusterId === undefined ? {} : { clusterId }),
    });
    const { manager } = (await starting.catch((error: unknown) => this.#reportRefusal(pod, error))) ?? {};
    if (manager === undefined) return false;
    this.#managers.set(cluster, { manager, secrets, set: setOf(pod) });
    this.#ports.set(cluster, Number(new URL(manager.url).port));
    return true;
  }

  /** Shows a manager's refusal of its store as the pod's termination message. Rethrows any other error. */
  async #reportRefusal(pod: Pod, error: unknown): Promise<undefined> {
    const message = JSON.stringify(refusalOfError(error));
    if (message === undefined) throw error;
    if (this.#reported.get(pod.metadata.uid) === message) return;
    const states = {
      state: { waiting: { reason: "CrashLoopBackOff" } },
      lastState: { terminated: { exitCode: 1, message } },
    };
    await this.#mark(pod, false, [
      { name: "manager", image: "", imageID: "", ready: false, restartCount: 1, ...states },
    ]);
    this.#reported.set(pod.metadata.uid, message);
  }

  /** Returns the key of the data on a claim's volume. */
  #volumeOf({ metadata }: KubeObject): string {
    return this.retainsVolumes ? metadata.name : metadata.uid;
  }

  get #waits(): ManagerWaits {
    return this.isPatient ? PATIENCE : HASTE;
  }

  /** Returns the key of the first etcd member's volume, which identifies the cluster's metadata store. */
  async #etcdVolume(cluster: string): Promise<string | undefined> {
    const claims = await this.#api.list<KubeObject>(this.#path("persistentvolumeclaims"));
    const claim = claims.find(({ metadata }) => metadata.name === `data-${cluster}-etcd-0`);
    return claim && this.#volumeOf(claim);
  }

  /**
   * Starts the pod's node if necessary, and returns whether it is ready.
   * Like a real node, it is ready only after it has registered.
   * Until then the manager still reports the previous process as ready, so the operator would restart the next pod too early.
   */
  async #runNode(pod: Pod, cluster: string): Promise<boolean> {
    const running = this.#managers.get(cluster);
    if (!running) return false;
    const { name, uid, labels } = pod.metadata;
    const started = this.#nodes.get(name);
    if (started) return started.node.agent.isConfirmed;
    const claim = pod.spec.volumes?.find((volume) => volume.persistentVolumeClaim)?.persistentVolumeClaim?.claimName;
    const volume = this.#volumeOf(await this.#api.get<KubeObject>(this.#path("persistentvolumeclaims", claim ?? "")));
    const identity = this.#identities.get(volume);
    const zone = labels?.["pika.io/zone"] ?? "";
    const load = () => this.load(this.#nodes.get(name)?.node.agent.current());
    const variable = pod.spec.containers?.[0]?.env?.find((one) => one.name === "PIKA_MACHINE");
    const machine = variable?.valueFrom?.fieldRef?.fieldPath === "spec.nodeName" ? this.machineOf(name) : undefined;
    const given = { name, zone, machine, secret: running, load, holdsCopies: () => this.holdsCopies, ...identity };
    const node = await this.#play.node([running.manager.url], { ...given, programVersion: this.nodeVersion });
    this.#identities.set(volume, { name, nodeId: node.nodeId, directory: node.directory });
    this.#nodes.set(name, { uid, volume, node });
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

  /** Sets a pod's status to Running, with the given readiness. The UID in the patch makes it fail if the pod was recreated. */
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
  return metadata.ownerReferences?.find(({ controller }) => controller)?.uid ?? "";
}

/**
 * Tells the manager that the node has stepped down from all slots that it must hand over.
 * The next poll retries a failed call.
 */
function stepDown({ agent, nodeId }: RunningNode): void {
  const slots = [...(agent.current()?.assignments ?? [])].flatMap(([table, assignments]) =>
    assignments.flatMap(({ successor, replicas, leader, term }, slot) =>
      successor !== undefined && replicas[leader]?.node === nodeId ? [[table, slot, term]] : [],
    ),
  );
  const call = { schema: changedReplySchema, body: { ...agent.caller, slots } };
  if (slots.length > 0) agent.ask("POST", "/v1/nodes/stepped-down", call).catch(() => {});
}
