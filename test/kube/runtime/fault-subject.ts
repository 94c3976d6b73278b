/**
 * The system under test in faults.test.ts: a ConfigMap cache behind a `FaultProxy`, and a controller that the cache feeds.
 * The controller's reconciler is slow and sometimes fails.
 * `converge` waits until both the cache and the reconciler have seen the latest state of every object.
 */

import { randomBytes } from "node:crypto";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { Metrics } from "../../../node/base/metrics.ts";
import { ApiMetrics } from "../../../operator/kube/api-metrics.ts";
import { ApiObjectSource } from "../../../operator/kube/api-object-source.ts";
import type { KubeObject } from "../../../operator/kube/core/api-object.ts";
import type { Credentials } from "../../../operator/kube/credentials.ts";
import { HttpsTransport } from "../../../operator/kube/https-transport.ts";
import { KubeClient } from "../../../operator/kube/kube-client.ts";
import { ObjectStore } from "../../../operator/kube/object-store.ts";
import { Reflector, STREAM_LIST_SILENCE_MS } from "../../../operator/kube/reflector.ts";
import { ReflectorMetrics } from "../../../operator/kube/reflector-metrics.ts";
import { Controller } from "../../../operator/runtime/controller.ts";
import { ControllerMetrics } from "../../../operator/runtime/controller-metrics.ts";
import { HastyClock } from "../../support/clocks/hasty-clock.ts";
import { seededRandom } from "../../support/random-budget.ts";
import { waitFor } from "../../support/wait-for.ts";
import { FaultProxy } from "./fault-proxy.ts";
import { CONFIG_MAPS } from "./operator-runtimes.ts";

/**
 * The speed-up of the reflector's clock.
 * A silent watch is noticed after 3 s, and a one-minute backoff between lists takes 1.2 s.
 */
const HASTE = 50;
/** A resync interval longer than any test, so that a resync cannot hide a missed change notification. */
const NO_RESYNC_MS = 1e9;

const system = new SystemClock();

/**
 * The timeout of a streamed list is not sped up.
 * If it expired, the reflector would list again in pages, and tests count the lists.
 */
const SPARED_MS = [STREAM_LIST_SILENCE_MS];

export class FaultSubject {
  readonly proxy: FaultProxy;
  readonly store = new ObjectStore<KubeObject>();
  /** A random label value that also prefixes object names. It starts with a letter, as a Service's name must. */
  readonly label = `f${randomBytes(4).toString("hex")}`;
  client!: KubeClient;
  reflector!: Reflector;
  readonly #namespace: string;
  readonly #direct: KubeClient;
  /** The resourceVersion that each key had in its last successful reconcile, or undefined if the object was deleted. */
  readonly #handled = new Map<string, string | undefined>();
  #reconcileCount = 0;
  #controller: Controller | undefined;
  #transport: HttpsTransport | undefined;

  constructor(namespace: string, direct: KubeClient, upstream: Credentials) {
    this.#namespace = namespace;
    this.#direct = direct;
    this.proxy = new FaultProxy(upstream);
  }

  /** @param options.haste the speed-up of the reflector's clock. If set, it also applies to the timeout of streamed lists. */
  async start(
    options: { readonly haste?: number; readonly pageSize?: number; readonly credentials?: Credentials } = {},
  ) {
    await this.proxy.start();
    const credentials = options.credentials ?? this.proxy.credentials();
    const deps = { credentials, clock: system, random: seededRandom(), metrics: new ApiMetrics(new Metrics()) };
    this.#transport = new HttpsTransport({ maxConnections: 4, userAgent: "pika-test" }, deps);
    this.client = new KubeClient(this.#transport);
    const selection = { resource: CONFIG_MAPS, namespace: this.#namespace, labelSelector: `pika.io/run=${this.label}` };
    this.reflector = new Reflector(
      { name: "configmaps", pageSize: options.pageSize ?? 500 },
      {
        source: new ApiObjectSource(selection, this.client),
        store: this.store,
        clock: options.haste === undefined ? new HastyClock(HASTE, SPARED_MS) : new HastyClock(options.haste),
        random: seededRandom(),
        logger: silentLogger,
        metrics: new ReflectorMetrics(new Metrics()),
      },
    );
    await this.#control();
    await this.reflector.start();
  }

  /** Starts the controller. Only change notifications trigger it, because the cache is still empty and there are no resyncs. */
  async #control(): Promise<void> {
    const reconcile = async (key: string) => {
      const version = this.store.byKey(key)?.metadata.resourceVersion;
      // A change during this delay must trigger another reconcile, because this one has already read the version.
      await delay(system, 3);
      if (++this.#reconcileCount % 7 === 0) throw new Error("now and then");
      this.#handled.set(key, version);
      return {};
    };
    const metrics = new ControllerMetrics(new Metrics());
    const has = (key: string) => this.store.byKey(key) !== undefined;
    const deps = {
      has,
      keys: () => this.store.keys(),
      clock: system,
      random: seededRandom(),
      logger: silentLogger,
      metrics,
    };
    const options = { name: "configmaps", concurrency: 2, resyncMs: NO_RESYNC_MS };
    const controller = new Controller(options, { ...deps, reconciler: { reconcile } });
    this.store.onChange(({ key }) => controller.add(key, "change"));
    await controller.start();
    this.#controller = controller;
  }

  /** Whether the last reconcile of every key, including deleted keys, saw the version that is now in the cache. */
  get #isHandled(): boolean {
    const keys = new Set([...this.store.keys(), ...this.#handled.keys()]);
    return [...keys].every(
      (key) => this.#handled.has(key) && this.#handled.get(key) === this.store.byKey(key)?.metadata.resourceVersion,
    );
  }

  async stop(): Promise<void> {
    await this.#controller?.stop();
    await this.reflector?.stop();
    this.#transport?.close();
    await this.proxy.stop();
  }

  create(name: string, data: Record<string, string> = {}): Promise<KubeObject> {
    const metadata = {
      namespace: this.#namespace,
      name: `${this.label}-${name}`,
      labels: { "pika.io/run": this.label },
    };
    return this.#direct.create<KubeObject>(CONFIG_MAPS, { metadata, data } as KubeObject);
  }

  async change(name: string): Promise<void> {
    const scope = { namespace: this.#namespace, name: `${this.label}-${name}` };
    await this.#direct.merge(CONFIG_MAPS, { scope, body: { data: { at: randomBytes(4).toString("hex") } } });
  }

  async remove(object: KubeObject): Promise<void> {
    const { name = "", uid = "" } = object.metadata;
    await this.#direct.delete(CONFIG_MAPS, { namespace: this.#namespace, name }, { uid });
  }

  /** Creates, updates and deletes ConfigMaps. After five rounds, the names of deleted objects are reused. */
  async edit(rounds: number): Promise<void> {
    for (let round = 0; round < rounds; round++) {
      const made = await this.create(`x${round % 5}`);
      await this.create(`kept${randomBytes(3).toString("hex")}`);
      await this.change(`x${round % 5}`);
      await this.remove(made);
    }
  }

  /**
   * Waits until the cache has the same names and versions as the API server, and the controller has reconciled those versions.
   */
  async converge(timeoutMs = 20_000): Promise<void> {
    const parameters = { labelSelector: `pika.io/run=${this.label}` };
    const versionsOf = (objects: readonly KubeObject[]) =>
      objects.map(({ metadata }) => `${metadata.name} ${metadata.resourceVersion}`).sort();
    const { items } = await this.#direct.listPage(CONFIG_MAPS, { namespace: this.#namespace, parameters });
    const wanted = versionsOf(items).join();
    await waitFor(() => this.store.hasSynced && versionsOf(this.store.all()).join() === wanted, {
      timeoutMs,
      what: `the cache to be as the server is (${this.reflector.lastError ?? "no error"})`,
    });
    await waitFor(() => this.#isHandled, { timeoutMs, what: "each key to have been reconciled as it is" });
  }

  /** Waits until the reflector has finished its first list and opened a watch. */
  async watching(): Promise<void> {
    await waitFor(() => this.store.hasSynced && this.proxy.openWatchCount > 0);
  }

  /** The number of lists that the reflector has started. A paged list counts once, and a refused streamed list does not count. */
  get listCount(): number {
    const paged = this.proxy.seen.filter(({ kind, query }) => kind === "list" && !query.has("continue"));
    return paged.length + (this.proxy.canStreamLists ? this.streamCount : 0);
  }

  get streamCount(): number {
    return this.proxy.seen.filter(({ query }) => query.has("sendInitialEvents")).length;
  }
}
