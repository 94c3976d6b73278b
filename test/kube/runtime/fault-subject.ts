/**
 * One cache behind one proxy, and a controller behind the cache whose reconciler takes its time and fails now and then.
 * `converge` waits until both know the last state of everything: the cache, and each key's last reconcile.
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

/** Waits of the reflector pass this much faster: silence is noticed after 3 s, a lists' pause of a minute is 1.2 s. */
const HASTE = 50;
/** Longer than any test: what makes up for a lost edge must not come. */
const NO_RESYNC_MS = 1e9;

const system = new SystemClock();

/** A streamed list keeps its whole timeout. A reflector that gives one up lists again in pages, and tests count the lists. */
const SPARED_MS = [STREAM_LIST_SILENCE_MS];

export class FaultSubject {
  readonly proxy: FaultProxy;
  readonly store = new ObjectStore<KubeObject>();
  /** Begins with a letter, as the name of a Service has to. */
  readonly label = `f${randomBytes(4).toString("hex")}`;
  client!: KubeClient;
  reflector!: Reflector;
  readonly #namespace: string;
  readonly #direct: KubeClient;
  /** The version that each key had at its last whole reconcile; undefined: it was gone. */
  readonly #handled = new Map<string, string | undefined>();
  #reconcileCount = 0;
  #controller: Controller | undefined;
  #transport: HttpsTransport | undefined;

  constructor(namespace: string, direct: KubeClient, upstream: Credentials) {
    this.#namespace = namespace;
    this.#direct = direct;
    this.proxy = new FaultProxy(upstream);
  }

  /** @param options.haste of the reflector's clock, for all of its waits. */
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

  /** Everything that it hears comes from changes: it begins with an empty cache, and never resyncs. */
  async #control(): Promise<void> {
    const reconcile = async (key: string) => {
      const version = this.store.byKey(key)?.metadata.resourceVersion;
      // What comes meanwhile is another reconcile's.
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

  /** Whether the last reconcile of each key, also of those that are gone, saw it as the cache has it. */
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

  /** Makes, changes and deletes objects, also twice under one name. */
  async edit(rounds: number): Promise<void> {
    for (let round = 0; round < rounds; round++) {
      const made = await this.create(`x${round % 5}`);
      await this.create(`kept${randomBytes(3).toString("hex")}`);
      await this.change(`x${round % 5}`);
      await this.remove(made);
    }
  }

  /** Waits until the cache is as the server is, by name and version, and the controller knows it. */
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

  /** Waits until it has listed and watches. */
  async watching(): Promise<void> {
    await waitFor(() => this.store.hasSynced && this.proxy.openWatchCount > 0);
  }

  /** Whole lists: of pages, their continuations not counted, and streamed ones where they are passed on. */
  get listCount(): number {
    const paged = this.proxy.seen.filter(({ kind, query }) => kind === "list" && !query.has("continue"));
    return paged.length + (this.proxy.canStreamLists ? this.streamCount : 0);
  }

  get streamCount(): number {
    return this.proxy.seen.filter(({ query }) => query.has("sendInitialEvents")).length;
  }
}
