/**
 * The phases of `make bench PART=operator`, in order: creating clusters, idling, single edits, a storm of edits, and a restart.
 */

import { setTimeout as pass } from "node:timers/promises";
import { customResourceDefinitions } from "../../../operator/api/v1alpha1/custom-resources.ts";
import type { ControlPlane } from "../../kube/control-plane/control-plane.ts";
import { KubeApi, type KubeObject } from "../../kube/control-plane/kube-api.ts";
import { waitFor } from "../../support/wait-for.ts";
import { FakeManagers } from "./fake-managers.ts";
import { type Footprint, MeasuredOperator } from "./measured-operator.ts";
import { PodMaker } from "./pod-maker.ts";

const NAMESPACE = "bench";
const CUSTOM = `/apis/pika.io/v1alpha1/namespaces/${NAMESPACE}`;
const CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const NODES = 3;
/** The first fake manager's port. It is below the kernel's ephemeral port range. */
const MANAGER_PORT = 21_000;
const WORKERS = 16;
/** The timeout for an API request, and for the operator's reaction to an edit. Exceeding it fails the benchmark. */
const LONG_MS = 60_000;

export interface OperatorRow {
  readonly clusters: number;
  /** Objects in the operator's caches. */
  readonly objects: number;
  readonly createSeconds: number;
  readonly atRest: Footprint;
  readonly restSeconds: number;
  readonly restWrites: number;
  readonly restRequestsPerMinute: Readonly<Record<string, number>>;
  readonly restManagerCallsPerMinute: number;
  readonly restCpuPercent: number;
  /** The time from sending each edit until the operator writes the cluster's Service, in ascending order. */
  readonly editMs: readonly number[];
  readonly stormSeconds: number;
  readonly stormEditMs: readonly number[];
  /** The time from the operator's restart until its caches have synced. */
  readonly syncMs: number;
  /** The time from the operator's restart until it has reconciled every cluster and table once. */
  readonly reconciledMs: number;
  readonly restartWrites: number;
  readonly afterRestart: Footprint;
}

interface Custom extends KubeObject {
  readonly status?: { readonly clusterID?: string; readonly conditions?: readonly Condition[] };
}

interface Condition {
  readonly type: string;
  readonly status: string;
}

const nameOf = (index: number): string => `c-${index}`;

export class BenchScene {
  readonly #api: KubeApi;
  readonly #managers: FakeManagers;
  readonly #pods: PodMaker;
  readonly #options: ConstructorParameters<typeof MeasuredOperator>[0];
  #operator: MeasuredOperator;
  #count = 0;
  #editCount = 0;

  private constructor(plane: ControlPlane, options: { readonly httpPort: number }) {
    this.#api = new KubeApi(plane.kubeconfig, { timeoutMs: LONG_MS });
    this.#pods = new PodMaker(this.#api, NAMESPACE);
    this.#options = {
      server: plane.server,
      certificates: plane.folder,
      namespace: NAMESPACE,
      httpPort: options.httpPort,
      managerPort: MANAGER_PORT,
    };
    this.#operator = new MeasuredOperator(this.#options);
    this.#managers = new FakeManagers({
      basePort: MANAGER_PORT,
      nodes: NODES,
      nameOf,
      clusterIdOf: async (index) => {
        const { status } = await this.#api.get<Custom>(`${CUSTOM}/pikaclusters/${nameOf(index)}`);
        return status?.clusterID ?? "";
      },
    });
  }

  static async open(plane: ControlPlane, options: { readonly httpPort: number }) {
    const scene = new BenchScene(plane, options);
    for (const definition of customResourceDefinitions()) {
      await scene.#api.apply(`${CRDS}/${(definition.metadata as { name: string }).name}`, definition);
    }
    await waitFor(() => scene.#api.get(`/apis/pika.io/v1alpha1/pikatables`).then(Boolean, () => false));
    const namespace = { apiVersion: "v1", kind: "Namespace", metadata: { name: NAMESPACE } };
    await scene.#api.post("/api/v1/namespaces", namespace);
    await scene.#operator.start();
    return scene;
  }

  async close(): Promise<void> {
    await this.#pods.stop();
    await this.#operator.stop();
    this.#managers.close();
    this.#api.close();
  }

  async measure(size: {
    readonly count: number;
    readonly edits: number;
    readonly restSeconds: number;
  }): Promise<OperatorRow> {
    const { count } = size;
    const createSeconds = await this.#create(count);
    this.#say({ createSeconds });
    const rest = await this.#rest(size.restSeconds);
    this.#say(rest);
    const editMs = await this.#edit(size.edits, 1);
    this.#say({ editMs });
    const stormFromMs = performance.now();
    const stormEditMs = await this.#edit(count, WORKERS);
    const stormSeconds = (performance.now() - stormFromMs) / 1000;
    this.#say({ stormSeconds, stormEditMs });
    const restart = await this.#restart();
    this.#say(restart);
    return {
      clusters: count,
      objects: await this.#operator.metric("pika_operator_cache_objects"),
      createSeconds,
      ...rest,
      editMs,
      stormSeconds,
      stormEditMs,
      ...restart,
    };
  }

  /** Prints intermediate results, because the whole benchmark takes a long time. */
  #say(measured: object): void {
    process.stdout.write(`${this.#count} clusters: ${JSON.stringify(measured)}\n`);
  }

  /** Adds clusters until there are `count`, and waits until all are Ready. Returns the seconds taken. */
  async #create(count: number): Promise<number> {
    await this.#managers.grow(count);
    const fromMs = performance.now();
    this.#pods.start();
    const indexes = Array.from({ length: count - this.#count }, (_, i) => this.#count + i);
    await inParallel(indexes, async (index) => {
      const metadata = { name: nameOf(index) };
      const apiVersion = "pika.io/v1alpha1";
      const cluster = { apiVersion, kind: "PikaCluster", metadata, spec: { nodes: { replicas: NODES } } };
      await this.#api.post(`${CUSTOM}/pikaclusters`, cluster);
      const table = {
        apiVersion,
        kind: "PikaTable",
        metadata,
        spec: { clusterRef: { name: nameOf(index) }, leaders: "Spread" },
      };
      await this.#api.post(`${CUSTOM}/pikatables`, table);
    });
    await waitFor(() => this.#areReady(), {
      timeoutMs: indexes.length * 3000 + LONG_MS,
      what: "all clusters to be ready",
    });
    await this.#pods.stop();
    this.#count = count;
    return (performance.now() - fromMs) / 1000;
  }

  async #areReady(): Promise<boolean> {
    await pass(1000);
    for (const plural of ["pikaclusters", "pikatables"]) {
      const all = await this.#api.list<Custom>(`${CUSTOM}/${plural}?resourceVersion=0`);
      const ready = all.filter(({ status }) =>
        status?.conditions?.some(({ type, status: is }) => type === "Ready" && is === "True"),
      );
      if (ready.length < all.length) return false;
    }
    return true;
  }

  /** Waits until the operator has written nothing for ten seconds, and then measures it while idle for `restSeconds`. */
  async #rest(restSeconds: number) {
    await this.#quiet(10_000);
    const [requests, calls, cpu] = [await this.#operator.requests(), this.#managers.callCount, await this.#cpu()];
    const writes = this.#operator.writes.length;
    const fromMs = performance.now();
    await pass(restSeconds * 1000);
    const minutes = (performance.now() - fromMs) / 60_000;
    const later = await this.#operator.requests();
    const perMinute = Object.entries(later).map(
      ([verb, total]) => [verb, (total - (requests[verb] ?? 0)) / minutes] as const,
    );
    const usedCpu = (await this.#cpu()) - cpu;
    return {
      restSeconds,
      restWrites: this.#operator.writes.length - writes,
      restRequestsPerMinute: Object.fromEntries(perMinute.filter(([, rate]) => rate > 0)),
      restManagerCallsPerMinute: (this.#managers.callCount - calls) / minutes,
      restCpuPercent: (100 * usedCpu) / (minutes * 60),
      atRest: await this.#operator.footprint(),
    };
  }

  async #cpu(): Promise<number> {
    return (await this.#operator.footprint()).cpuSeconds;
  }

  async #quiet(forMs: number): Promise<void> {
    const isQuiet = () => {
      const last = this.#operator.writes.at(-1)?.atMs ?? 0;
      return monotonicMs() - last > forMs;
    };
    await waitFor(isQuiet, { timeoutMs: 300_000, what: `${forMs} ms without a write` });
  }

  /**
   * Makes `count` edits, round-robin over the clusters.
   * Returns the milliseconds from each edit until the operator writes that cluster's Service, in ascending order.
   */
  async #edit(count: number, workers: number): Promise<number[]> {
    const times: number[] = [];
    const indexes = Array.from({ length: count }, (_, i) => i % this.#count);
    const value = `${++this.#editCount}`;
    const seenFrom = this.#operator.writes.length;
    await inParallel(
      indexes,
      async (index) => {
        const name = nameOf(index);
        const sentMs = monotonicMs();
        const change = { spec: { service: { annotations: { "bench.pika.io/edit": `${value}-${times.length}` } } } };
        await this.#api.patch(`${CUSTOM}/pikaclusters/${name}`, change);
        const path = `/api/v1/namespaces/${NAMESPACE}/services/${name}`;
        const find = () => this.#writeOf(path, { sinceMs: sentMs, seenFrom });
        times.push((await waitFor(find, { timeoutMs: LONG_MS, what: `a write of ${path}` })) - sentMs);
      },
      workers,
    );
    return times.toSorted((a, b) => a - b);
  }

  #writeOf(path: string, { sinceMs, seenFrom }: { readonly sinceMs: number; readonly seenFrom: number }) {
    const { writes } = this.#operator;
    for (let i = writes.length - 1; i >= seenFrom; i--) {
      const write = writes[i];
      if (!write || write.atMs < sinceMs) return undefined;
      if (write.path === path) return write.atMs;
    }
    return undefined;
  }

  async #restart() {
    await this.#quiet(10_000);
    await this.#operator.stop();
    this.#operator = new MeasuredOperator(this.#options);
    const startMs = performance.now();
    const syncMs = await this.#operator.start();
    const reconciles = (controller: string) =>
      this.#operator.metric("controller_runtime_reconcile_time_seconds_count", controller);
    const hasReconciled = async () =>
      (await reconciles("pikacluster")) >= this.#count && (await reconciles("pikatable")) >= this.#count;
    await waitFor(hasReconciled, { timeoutMs: 300_000, what: "a reconcile of each cluster" });
    const reconciledMs = performance.now() - startMs;
    await pass(15_000);
    const restartWrites = this.#operator.writes.length;
    for (const { verb, path } of this.#operator.writes.slice(0, 5)) this.#say({ written: `${verb} ${path}` });
    return { syncMs, reconciledMs, restartWrites, afterRestart: await this.#operator.footprint() };
  }
}

async function inParallel<T>(items: readonly T[], act: (item: T) => Promise<void>, workers = WORKERS): Promise<void> {
  const left = items.toReversed();
  const work = async (): Promise<void> => {
    for (let item = left.pop(); item !== undefined; item = left.pop()) await act(item);
  };
  await Promise.all(Array.from({ length: workers }, work));
}

function monotonicMs(): number {
  return Number(process.hrtime.bigint() / 1000n) / 1000;
}
