/**
 * The harness for controller tests, which runs the operator against a real API server without nodes. Usage:
 *
 *   const ground = useGround();                       opens and closes the ground with the suite (ground-hooks.ts)
 *   const place = await ground.place();               creates a namespace with a fake kubelet, for one test
 *   const operator = await place.operator();          starts a PikaOperator in this process; several may run at once
 *   await place.apply(readSpreadQuickstart());        applies manifests, like kubectl apply --server-side
 *   await place.ready("pikaclusters", "demo");        waits for Ready=True at the current generation
 *   place.kubelet.hold("demo-nodes-1");               keeps a pod from becoming ready
 *   await place.list("apps/v1", "statefulsets");      lists objects in the namespace
 *   operator.writes();                                returns the verb and path of each write that the operator sent
 *   await ground.place({ hasVolumes: true });         also binds and expands PVCs of the StorageClass `growing`
 *
 * After each test, `ground.end()` stops the operators and kubelets and deletes the pods.
 * It throws if an operator wrote a status that breaks the conventions of kstatus (status-judge.ts).
 */

import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import { present } from "../../../node/base/assert.ts";
import { type Clock, SystemClock } from "../../../node/base/clock.ts";
import { createLogger } from "../../../node/base/log.ts";
import { Metrics } from "../../../node/base/metrics.ts";
import { THIS_RELEASE } from "../../../node/base/transitions.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";
import { customResourceDefinitions } from "../../../operator/api/v1alpha1/custom-resources.ts";
import type { ManagerPort } from "../../../operator/controllers/manager-port.ts";
import { PikaOperator } from "../../../operator/controllers/pika-operator.ts";
import type { Credentials } from "../../../operator/kube/credentials.ts";
import { KubeconfigCredentials } from "../../../operator/kube/kubeconfig-credentials.ts";
import type { ApiRequest, Transport } from "../../../operator/kube/transport.ts";
import { ManagerClient } from "../../../operator/manager/api/client.ts";
import { seededRandom } from "../../support/random-budget.ts";
import { trackLogger } from "../../support/runner/process-logs.ts";
import { waitFor } from "../../support/wait-for.ts";
import { isDryRun } from "../control-plane/dry-run.ts";
import { KubeApi, type KubeObject } from "../control-plane/kube-api.ts";
import { type SharedCluster, shareControlPlane } from "../control-plane/shared-control-plane.ts";
import { FakeKubelet } from "./fake-kubelet.ts";
import { FakeVolumes } from "./fake-volumes.ts";
import { readOpenQuickstart } from "./open-quickstart.ts";
import { StatusJudge } from "./status-judge.ts";

const clock = new SystemClock();
const CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
/**
 * The timeout for a condition. A cluster of three nodes is usually ready in about 4 s, but an eviction can add two minutes. A pod
 * without a kubelet is deleted at once. If its replacement appears before the disruption controller syncs, that controller counts
 * the pod as disrupted for two more minutes.
 */
const READY_MS = 150_000;

const RELEASE = {
  programVersion: THIS_RELEASE.version,
  image: "localhost/pika:test",
  etcdImage: "localhost/etcd:test",
};

type Plural = "pikaclusters" | "pikatables" | "pikabackups";

export interface Manifest extends Omit<KubeObject, "metadata"> {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly labels?: Readonly<Record<string, string>> };
  readonly spec?: unknown;
}

export interface Condition {
  readonly type: string;
  readonly status: string;
  readonly reason: string;
  readonly message: string;
}

export interface Custom extends KubeObject {
  readonly metadata: KubeObject["metadata"] & { readonly generation: number; readonly resourceVersion: string };
  readonly spec: Readonly<Record<string, unknown>>;
  readonly status?: {
    readonly observedGeneration?: number;
    readonly clusterID?: string;
    readonly conditions?: readonly Condition[];
    readonly [field: string]: unknown;
  };
}

/** Parses a YAML file from examples/ into its manifests. */
export function readExample(file: string): Manifest[] {
  const text = readFileSync(join(import.meta.dirname, "../../../examples", file), "utf8");
  return parseAllDocuments(text).map((document) => document.toJS() as Manifest);
}

/**
 * Returns the quickstart's manifests with leaders on all nodes.
 * Both tables start balanced, so no replica moves while a test counts writes.
 */
export function readSpreadQuickstart(): Manifest[] {
  return readOpenQuickstart() as Manifest[];
}

export function conditionOf(object: Custom, type: string): Condition | undefined {
  return object.status?.conditions?.find((condition) => condition.type === type);
}

export interface OperatorWraps {
  readonly wrapTransport?: (transport: Transport) => Transport;
  readonly wrapManager?: (port: ManagerPort) => ManagerPort;
  /** The namespace of the operator's Lease. The default is the watched namespace. */
  readonly leaseNamespace?: string;
  /** More namespaces to watch. */
  readonly alsoWatches?: readonly string[];
  /** The operator's clock. The default is the system clock. */
  readonly clock?: Clock;
  /** The operator's version and default images. The default version is this release's. */
  readonly release?: { readonly programVersion: string; readonly image: string; readonly etcdImage: string };
}

export interface RunningOperator {
  readonly operator: PikaOperator;
  readonly metrics: Metrics;
  /**
   * Returns the operator's writes in order, each as verb and path, such as `apply /apis/apps/v1/…`.
   * Lease writes and dry runs are omitted.
   */
  readonly writes: () => readonly string[];
  /** Returns how often the operator has requested a manager's status, which it does once in each poll of a cluster. */
  readonly polls: () => number;
  stop(): Promise<void>;
}

export class OperatorGround {
  #cluster: SharedCluster | undefined;
  #api: KubeApi | undefined;
  readonly #places: OperatorPlace[] = [];

  static async open(cluster?: SharedCluster): Promise<OperatorGround> {
    const ground = new OperatorGround();
    await ground.connect(cluster);
    return ground;
  }

  get api(): KubeApi {
    return present(this.#api, "an open ground");
  }

  /**
   * Installs the CRDs and waits until they are served.
   * @param cluster the control plane to use. The default is the shared one.
   */
  async connect(cluster?: SharedCluster): Promise<void> {
    this.#cluster = cluster ?? (await shareControlPlane());
    this.#api = new KubeApi(this.#cluster.kubeconfig);
    for (const definition of customResourceDefinitions()) {
      const { name } = definition.metadata as { name: string };
      await this.api.apply(`${CRDS}/${name}`, definition);
    }
    const lists = () =>
      ["pikaclusters", "pikatables", "pikabackups"].map((plural) => this.api.get(`/apis/pika.io/v1alpha1/${plural}`));
    const served = () => Promise.all(lists()).then(Boolean, () => false);
    await waitFor(served, { what: "the definitions to be served" });
  }

  /**
   * Creates a namespace with a fake kubelet.
   * @param options.hasVolumes binds PVCs of the StorageClass `growing` (fake-volumes.ts). All other PVCs stay Pending.
   * @param options.isPatient gives managers much longer timeouts.
   * Use it in tests that do not wait for a node to be declared dead.
   */
  async place(options: { readonly hasVolumes?: boolean; readonly isPatient?: boolean } = {}): Promise<OperatorPlace> {
    const namespace = `operator-${randomBytes(4).toString("hex")}`;
    await this.api.post("/api/v1/namespaces", { apiVersion: "v1", kind: "Namespace", metadata: { name: namespace } });
    const place = new OperatorPlace(this.api, namespace, present(this.#cluster, "an open ground").kubeconfig);
    place.kubelet.isPatient = options.isPatient ?? false;
    this.#places.push(place);
    place.kubelet.start();
    if (options.hasVolumes) await place.startVolumes();
    return place;
  }

  /**
   * Cleans up the namespaces of the finished test.
   * @throws Error if an operator wrote a status that breaks the conventions of kstatus.
   */
  async end(): Promise<void> {
    const faults: string[] = [];
    for (const place of this.#places.splice(0)) {
      await place.end();
      faults.push(...place.judge.takeFaults());
    }
    if (faults.length > 0) throw new Error(`operators sent wrong statuses:\n${faults.join("\n")}`);
  }

  async close(): Promise<void> {
    try {
      await this.end();
    } finally {
      this.#api?.close();
      this.#cluster?.release();
    }
  }
}

/**
 * A client of the fake kubelet's current manager, which reconnects if the manager's URL changes.
 * Calls `onPoll` for each status request.
 */
class FollowingClient implements ManagerPort {
  readonly #findUrl: () => string;
  readonly #secret: string;
  readonly #onPoll: () => void;
  #url = "";
  #client: ManagerClient | undefined;

  constructor(findUrl: () => string, secret: string, onPoll: () => void) {
    this.#findUrl = findUrl;
    this.#secret = secret;
    this.#onPoll = onPoll;
  }

  get #now(): ManagerClient {
    const url = this.#findUrl();
    if (this.#client && url === this.#url) return this.#client;
    this.#client?.close();
    this.#url = url;
    this.#client = new ManagerClient(
      { managers: [url], secret: this.#secret, caller: "operator", timeoutMs: 3000 },
      clock,
    );
    return this.#client;
  }

  status() {
    this.#onPoll();
    return this.#now.status();
  }
  cluster = () => this.#now.cluster();
  nodes = () => this.#now.nodes();
  node = (node: string) => this.#now.node(node);
  drain = (...call: Parameters<ManagerPort["drain"]>) => this.#now.drain(...call);
  retire = (...call: Parameters<ManagerPort["retire"]>) => this.#now.retire(...call);
  tables = () => this.#now.tables();
  putCluster = (...call: Parameters<ManagerPort["putCluster"]>) => this.#now.putCluster(...call);
  putTable = (...call: Parameters<ManagerPort["putTable"]>) => this.#now.putTable(...call);
  deleteTable = (...call: Parameters<ManagerPort["deleteTable"]>) => this.#now.deleteTable(...call);
  backups = () => this.#now.backups();
  holdBackups = (...call: Parameters<ManagerPort["holdBackups"]>) => this.#now.holdBackups(...call);
  restartSafety = (node: string) => this.#now.restartSafety(node);
  prepareRestart = (...call: Parameters<ManagerPort["prepareRestart"]>) => this.#now.prepareRestart(...call);
  restartBatch = (...call: Parameters<ManagerPort["restartBatch"]>) => this.#now.restartBatch(...call);
  close = () => this.#client?.close();
}

/** A test's namespace, with its fake kubelet and its operators. */
export class OperatorPlace {
  readonly api: KubeApi;
  readonly namespace: string;
  readonly kubelet: FakeKubelet;
  /** Checks every status that the namespace's operators write. */
  readonly judge = new StatusJudge();
  readonly kubeconfig: string;
  readonly #operators: RunningOperator[] = [];
  #volumes: FakeVolumes | undefined;
  #isEnded = false;

  constructor(api: KubeApi, namespace: string, kubeconfig: string) {
    this.api = api;
    this.namespace = namespace;
    this.kubeconfig = kubeconfig;
    this.kubelet = new FakeKubelet(api, namespace);
  }

  async startVolumes(): Promise<void> {
    this.#volumes = new FakeVolumes(this.api, this.namespace);
    await this.#volumes.start();
  }

  /**
   * Starts an operator that watches this namespace.
   * @param over wrappers for its connections to the API server and the managers, and other overrides.
   * @param over.credentials the account that it uses. The default is the administrator.
   */
  async operator(
    over: OperatorWraps & { readonly credentials?: Credentials; readonly clock?: Clock } = {},
  ): Promise<RunningOperator> {
    const metrics = new Metrics();
    const sent: string[] = [];
    let pollCount = 0;
    const wrapManager = over.wrapManager ?? ((port) => port);
    const connect = (managers: readonly string[], secret: string): ManagerPort =>
      wrapManager(this.#connect(managers, secret, () => pollCount++));
    const log = trackLogger(`the operator of ${this.namespace}`);
    const operator = new PikaOperator(
      {
        watchNamespaces: [this.namespace, ...(over.alsoWatches ?? [])],
        ...(over.release ?? RELEASE),
        clusterDomain: "cluster.local",
        identity: `test-${randomBytes(4).toString("hex")}`,
        leaseNamespace: over.leaseNamespace ?? this.namespace,
        leaseName: "pika-operator",
        httpHost: "127.0.0.1",
        httpPort: 0,
      },
      {
        credentials: over.credentials ?? this.administrator(),
        clock: over.clock ?? clock,
        random: seededRandom(),
        logger: process.env.PIKA_TEST_LOG ? createLogger({ level: "info" }) : log.logger,
        metrics,
        nodeOptions,
        connectManager: ({ managers, secret }) => connect(managers, secret),
        wrapTransport: (transport) => {
          const wrapped = over.wrapTransport ?? ((inner) => inner);
          return noteWrites(wrapped(this.judge.wrap(transport)), sent);
        },
      },
    );
    const running: RunningOperator = {
      operator,
      metrics,
      writes: () => [...sent],
      polls: () => pollCount,
      stop: () => operator.stop().finally(log.end),
    };
    this.#operators.push(running);
    await operator.start();
    return running;
  }

  administrator(): Credentials {
    return new KubeconfigCredentials({ file: this.kubeconfig, context: "" });
  }

  /** Connects to the fake kubelet's manager for a cluster. The cluster's name is taken from the first in-cluster URL. */
  #connect(urls: readonly string[], secret: string, onPoll: () => void): ManagerPort {
    const cluster = /^https:\/\/(.*)-manager-0\./.exec(urls[0] ?? "")?.[1] ?? "";
    return new FollowingClient(() => this.kubelet.manager(cluster)?.url ?? "http://127.0.0.1:1", secret, onPoll);
  }

  async apply(manifests: readonly Manifest[]): Promise<void> {
    for (const manifest of manifests) {
      const path = pathOf(manifest.apiVersion, `${manifest.kind.toLowerCase()}s`, this.namespace);
      await this.api.apply(`${path}/${manifest.metadata.name}`, manifest);
    }
  }

  path(apiVersion: string, plural: string, name = ""): string {
    return `${pathOf(apiVersion, plural, this.namespace)}${name === "" ? "" : `/${name}`}`;
  }

  list<T extends KubeObject>(apiVersion: string, plural: string): Promise<readonly T[]> {
    return this.api.list<T>(this.path(apiVersion, plural));
  }

  /** Reads a PikaCluster, PikaTable or PikaBackup. */
  custom(plural: Plural, name: string): Promise<Custom> {
    return this.api.get<Custom>(this.path("pika.io/v1alpha1", plural, name));
  }

  /** Applies a JSON merge patch to a custom resource. */
  async edit(plural: Plural, name: string, change: unknown): Promise<void> {
    await this.api.patch(this.path("pika.io/v1alpha1", plural, name), change);
  }

  /** Waits until the object's status is for its current generation and has the wanted condition. Returns the object. */
  async until(
    plural: Plural,
    name: string,
    wanted: { readonly type: string; readonly status: string; readonly reason?: string },
  ): Promise<Custom> {
    let last: Custom | undefined;
    const poll = async () => {
      last = await this.custom(plural, name);
      const { type, status, reason } = wanted;
      const found = conditionOf(last, type);
      const isPresent = last.status?.observedGeneration === last.metadata.generation;
      const isSo = found?.status === status && (reason === undefined || found.reason === reason);
      return isPresent && isSo ? last : undefined;
    };
    const what = `${plural} ${name}: ${JSON.stringify(wanted)}`;
    return await waitFor(poll, { timeoutMs: READY_MS, what }).catch((error) => {
      const fault = this.kubelet.fault === undefined ? "" : `; the kubelet: ${this.kubelet.fault}`;
      throw new Error(
        `${error instanceof Error ? error.message : error}; it has ${JSON.stringify(last?.status)}${fault}`,
      );
    });
  }

  ready(plural: Plural, name: string): Promise<Custom> {
    return this.until(plural, name, { type: "Ready", status: "True" });
  }

  /** Stops the operators and the fakes, and deletes the namespace's workloads. Safe to call twice. */
  async end(): Promise<void> {
    if (this.#isEnded) return;
    this.#isEnded = true;
    for (const { operator } of this.#operators.splice(0)) await operator.stop();
    // Delete the StatefulSets first, or their controller would recreate the pods.
    await this.api.delete(this.path("apps/v1", "statefulsets")).catch(() => undefined);
    await this.kubelet.stop();
    await this.#volumes?.stop();
    // PVCs have a finalizer. Deleting them beforehand lets Kubernetes empty the namespace in a single pass.
    await this.api.delete(this.path("v1", "persistentvolumeclaims")).catch(() => undefined);
    // Errors are ignored, because a test may have deleted the PikaTables or their CRD.
    await this.#releaseTables().catch(() => undefined);
    // Deleting a namespace takes over a hundred requests, so that is done only on the cluster in KUBECONFIG.
    // The tests' own control plane is short-lived. There, only the Services are deleted, so that their IP range does not run out.
    const rest = process.env.KUBECONFIG ? `/api/v1/namespaces/${this.namespace}` : this.path("v1", "services");
    await this.api.delete(rest).catch((error: unknown) => {
      if (!/: (404|409) /.test(String(error))) throw error;
    });
  }

  /**
   * Removes the finalizers that the stopped operators left on PikaTables. A leftover finalizer would block the deletion of the
   * namespace, and Kubernetes would keep rescanning all resource kinds in it.
   */
  async #releaseTables(): Promise<void> {
    for (const { metadata } of await this.list("pika.io/v1alpha1", "pikatables")) {
      if (metadata.finalizers) await this.edit("pikatables", metadata.name, { metadata: { finalizers: null } });
    }
  }
}

function pathOf(apiVersion: string, plural: string, namespace: string): string {
  const root = apiVersion.includes("/") ? `/apis/${apiVersion}` : `/api/${apiVersion}`;
  return `${root}/namespaces/${namespace}/${plural}`;
}

const READS: ReadonlySet<string> = new Set(["get", "list", "watch"]);

function noteWrites(transport: Transport, sent: string[]): Transport {
  return {
    send: (request: ApiRequest) => {
      if (!READS.has(request.verb) && request.resource !== "leases" && !isDryRun(request))
        sent.push(`${request.verb} ${request.path.split("?")[0]}`);
      return transport.send(request);
    },
    open: (request) => transport.open(request),
    close: () => transport.close(),
  };
}
