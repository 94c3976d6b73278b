/**
 * A test's namespace on a whole Kubernetes.
 * Its methods run kubectl as a user would, and wait for the operator's status conditions.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import { messageOf } from "../../../node/base/errors.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { KubeObject } from "../control-plane/kube-api.ts";
import { readOpenQuickstart } from "../ground/open-quickstart.ts";
import type { Condition } from "../ground/operator-ground.ts";
import { ClientPod } from "./client-pod.ts";
import { type Custom, describeNamespace } from "./namespace-state.ts";
import type { Stage } from "./stage.ts";

/** The timeout of every wait. It is many times longer than an idle host needs. */
const WAIT_MS = 300_000;

export interface StagePod extends KubeObject {
  readonly metadata: KubeObject["metadata"] & { readonly creationTimestamp: string };
  readonly spec: { readonly nodeName?: string; readonly nodeSelector?: object };
  readonly status: {
    readonly podIP?: string;
    readonly containerStatuses?: readonly { readonly restartCount: number; readonly ready: boolean }[];
    readonly conditions?: readonly { readonly type: string; readonly status: string }[];
  };
}

interface StageEvent extends KubeObject {
  readonly reason: string;
  readonly note: string;
  readonly regarding: { readonly name: string };
}

interface ListOf<T> {
  readonly items: readonly T[];
}

export interface StageClaim extends KubeObject {
  readonly spec: { readonly volumeName?: string };
  readonly status: { readonly capacity?: { readonly storage: string } };
}

/** The condition to wait for. `type` defaults to `Ready`, and any reason matches if `reason` is absent. */
interface Wanted {
  readonly type?: string;
  readonly status: string;
  readonly reason?: string;
}

export class StageNamespace {
  readonly name: string;
  readonly #stage: Stage;
  /** The pods that run redis-cli, by Pika cluster. They are needed only on the Kubernetes in KUBECONFIG. */
  readonly #clients = new Map<string, Promise<ClientPod>>();

  /** @param name the base name. On the Kubernetes in KUBECONFIG, a random suffix is added. */
  constructor(stage: Stage, name: string) {
    this.#stage = stage;
    this.name = stage.namespaceOf(name);
  }

  /** Creates the namespace, which enforces the Pod Security level `restricted`. */
  async create(): Promise<this> {
    await this.#stage.createNamespace(this.name);
    return this;
  }

  kubectl(args: readonly string[], input?: string): Promise<string> {
    return this.#stage.kubectl(["-n", this.name, ...args], input);
  }

  /** Waits like `waitFor`. The error of a timeout includes the last error of `ask`, all conditions and the state of the pods. */
  async wait<T>(what: string, ask: () => Promise<T>): Promise<NonNullable<T>> {
    return await waitFor(ask, { timeoutMs: WAIT_MS, what }).catch(async (error: Error) => {
      const last = error.cause === undefined ? "" : ` (${messageOf(error.cause).slice(-200)})`;
      const state = await describeNamespace(this.#stage, this.name).catch(messageOf);
      throw new Error(`${error.message}${last}; ${state}`, { cause: error });
    });
  }

  /** Waits until no pod matches the label selector. */
  async podsGone(selector: string): Promise<void> {
    const path = `/api/v1/namespaces/${this.name}/pods?labelSelector=${selector}`;
    await this.wait(
      `the pods ${selector} to go`,
      async () => (await this.#stage.get<ListOf<StagePod>>(path)).items.length === 0,
    );
  }

  apply(...objects: readonly object[]): Promise<string> {
    return this.kubectl(["apply", "-f", "-"], JSON.stringify({ apiVersion: "v1", kind: "List", items: objects }));
  }

  /** Applies a YAML file from examples/. */
  applyExample(file: string): Promise<string> {
    const text = readFileSync(join(import.meta.dirname, "../../../examples", file), "utf8");
    return this.apply(...parseAllDocuments(text).map((document) => document.toJS() as object));
  }

  applySpreadQuickstart(): Promise<string> {
    return this.apply(...readOpenQuickstart());
  }

  /** Applies a JSON merge patch to a PikaCluster's spec. */
  edit(name: string, spec: object): Promise<unknown> {
    return this.kubectl(["patch", `pikacluster/${name}`, "--type=merge", "-p", JSON.stringify({ spec })]);
  }

  async pods(component: string): Promise<readonly StagePod[]> {
    const path = `/api/v1/namespaces/${this.name}/pods?labelSelector=app.kubernetes.io/component=${component}`;
    return (await this.#stage.get<ListOf<StagePod>>(path)).items;
  }

  pod(name: string): Promise<StagePod> {
    return this.#stage.get<StagePod>(`/api/v1/namespaces/${this.name}/pods/${name}`);
  }

  /**
   * Waits until the pod `before` has been restarted or recreated, and is ready again. A restart is detected by `restartCount`,
   * because `lastState` stays empty once the kubelet has garbage-collected the dead container.
   */
  async startedAgain(before: StagePod): Promise<StagePod> {
    const { name, uid } = before.metadata;
    const restartCount = before.status.containerStatuses?.[0]?.restartCount ?? 0;
    const poll = async (): Promise<StagePod | undefined> => {
      const last = await this.pod(name);
      const [container] = last.status.containerStatuses ?? [];
      if (!container?.ready) return undefined;
      return last.metadata.uid !== uid || container.restartCount > restartCount ? last : undefined;
    };
    return await this.wait(`${name} to be started again`, poll);
  }

  /** Waits until a cluster's Service answers: kube-proxy may learn of ready pods later than the operator. */
  async reachable(cluster: string): Promise<void> {
    await this.wait(`the Service ${cluster}`, async () => /^(PONG|NOAUTH)/.test(await this.redis(cluster, "ping")));
  }

  async claims(): Promise<readonly StageClaim[]> {
    const path = `/api/v1/namespaces/${this.name}/persistentvolumeclaims`;
    return (await this.#stage.get<ListOf<StageClaim>>(path)).items;
  }

  /** Returns the messages of a PikaCluster's events with the given reason. */
  async events(name: string, reason: string): Promise<readonly string[]> {
    const events = `/apis/events.k8s.io/v1/namespaces/${this.name}/events`;
    const { items } = await this.#stage.get<ListOf<StageEvent>>(events);
    const about = items.filter((event) => event.reason === reason && event.regarding.name === name);
    return about.map(({ note }) => note);
  }

  /**
   * Runs redis-cli against a cluster's Service, and returns its output.
   * On the test cluster, redis-cli runs in the nodes' network. On any other Kubernetes, it runs in a client pod.
   */
  async redis(cluster: string, ...args: readonly string[]): Promise<string> {
    if (!this.#stage.cluster) return await (await this.#clientOf(cluster)).redis(...args);
    const host = `${cluster}.${this.name}.svc.cluster.local`;
    // Without `timeout`, redis-cli would hang forever if the pod disappeared while it was connected.
    return (
      await this.#stage.cluster.tree.run(["timeout", "60", "redis-cli", "-h", host, "-p", "6379", ...args])
    ).trim();
  }

  #clientOf(cluster: string): Promise<ClientPod> {
    const client = this.#clients.get(cluster) ?? this.client(cluster);
    this.#clients.set(cluster, client);
    // Forget a client pod that failed to start, so that the next call tries again.
    client.catch(() => this.#clients.delete(cluster));
    return client;
  }

  /** Returns a PikaCluster's status. */
  async status(name: string): Promise<NonNullable<Custom["status"]>> {
    return (await this.#stage.get<Custom>(this.#path("pikaclusters", name))).status ?? {};
  }

  /** Waits until the object's status is for its current generation and has the wanted condition. Returns the condition. */
  async until(name: string, wanted: Wanted, plural = "pikaclusters"): Promise<Condition> {
    const poll = async (): Promise<Condition | undefined> => {
      const { metadata, status } = await this.#stage.get<Custom>(this.#path(plural, name));
      const last = status?.conditions?.find(({ type }) => type === (wanted.type ?? "Ready"));
      if (status?.observedGeneration !== metadata.generation || last?.status !== wanted.status) return undefined;
      return wanted.reason === undefined || wanted.reason === last.reason ? last : undefined;
    };
    return await this.wait(`${this.name}/${name} to be ${Object.values({ type: "Ready", ...wanted }).join("/")}`, poll);
  }

  async ready(name: string, tables: readonly string[] = []): Promise<void> {
    await this.until(name, { status: "True" });
    for (const table of tables) await this.until(table, { status: "True" }, "pikatables");
  }

  /** Returns the number of replicas on each node, according to its INFO replication. */
  async holdings(cluster: string): Promise<number[]> {
    const counts: number[] = [];
    for (const { status } of await this.pods("node")) {
      const info = await this.redis(cluster, "-h", status.podIP ?? "", "info", "replication");
      const read = (field: string) => Number(new RegExp(`^${field}:(\\d+)`, "m").exec(info)?.[1]);
      counts.push(read("led_replicas") + read("following"));
    }
    return counts;
  }

  /**
   * Waits until all moves are done and each node holds its share of the replicas. Returns each node's replica count.
   * A node may hold 20 % fewer than an even share, because the balancer gives large or busy slots more weight.
   * @param wanted.replicas the total number of replicas of all slots.
   */
  async balanced(cluster: string, wanted: { readonly nodes: number; readonly replicas: number }): Promise<number[]> {
    const least = Math.floor((0.8 * wanted.replicas) / wanted.nodes);
    return await this.wait(`${wanted.nodes} nodes to share ${wanted.replicas} replicas`, async () => {
      const { conditions = [] } = await this.status(cluster);
      if (!conditions.some(({ type, status }) => type === "Balanced" && status === "True")) return undefined;
      const held = await this.holdings(cluster);
      const sum = held.reduce((total, count) => total + count, 0);
      if (held.length === wanted.nodes && sum === wanted.replicas && Math.min(...held) >= least) return held;
      throw new Error(`they hold ${held}`);
    });
  }

  /**
   * Starts a client pod for a cluster's Service.
   * @param nodeName the Kubernetes node to run on. If absent, the scheduler chooses one.
   */
  async client(cluster: string, nodeName?: string): Promise<ClientPod> {
    const place = { image: this.#stage.images.program, host: cluster, port: 6379 };
    const client = new ClientPod(
      { name: "client", ...place, ...(nodeName === undefined ? {} : { nodeName }) },
      (...call) => this.kubectl(...call),
    );
    await client.start();
    return client;
  }

  /** Deletes the namespace with its Pika clusters, pods and volumes. */
  async end(): Promise<void> {
    await this.#stage.removeNamespace(this.name);
  }

  #path(plural: string, name: string): string {
    return `/apis/pika.io/v1alpha1/namespaces/${this.name}/${plural}/${name}`;
  }
}
