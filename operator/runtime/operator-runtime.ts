/**
 * Assembles the infrastructure of the controllers: API connections, caches, writers, leader election and health checks.
 * Invariants:
 * - Caches run from the start, even while another operator leads.
 * - Controllers run only while this operator leads.
 * - Controllers start only after all caches have synced, except those that RBAC forbids.
 * - On shutdown, the controllers stop before the Lease is released.
 *
 * The Lease has its own connection, so that a renewal never queues behind a list.
 */

import { type Clock, delay } from "../../node/base/clock.ts";
import { messageOf } from "../../node/base/errors.ts";
import { type Service, stopAll } from "../../node/base/lifecycle.ts";
import type { Logger } from "../../node/base/log.ts";
import type { Metrics } from "../../node/base/metrics.ts";
import { AdminHttp } from "../../node/base/network/admin-http.ts";
import { SerialQueue } from "../../node/base/serial-queue.ts";
import { ApiMetrics } from "../kube/api-metrics.ts";
import { ApiObjectSource, type Selection } from "../kube/api-object-source.ts";
import { ChildWriter } from "../kube/child-writer.ts";
import type { KubeObject } from "../kube/core/api-object.ts";
import type { Credentials } from "../kube/credentials.ts";
import { EventRecorder } from "../kube/event-recorder.ts";
import { HttpsTransport } from "../kube/https-transport.ts";
import { KubeClient } from "../kube/kube-client.ts";
import { LeaseElector } from "../kube/lease-elector.ts";
import { ObjectReader } from "../kube/object-reader.ts";
import { ObjectStore, type ObjectStoreOptions } from "../kube/object-store.ts";
import { Reflector } from "../kube/reflector.ts";
import { ReflectorMetrics } from "../kube/reflector-metrics.ts";
import { SECRETS, SecretReader } from "../kube/secret-reader.ts";
import { StatusWriter } from "../kube/status-writer.ts";
import type { Transport } from "../kube/transport.ts";
import { Controller, type ControllerDeps, type ControllerOptions } from "./controller.ts";
import { ControllerMetrics } from "./controller-metrics.ts";
import { findHanging, findUnready, type WatchedCache } from "./health.ts";

export interface OperatorRuntimeOptions {
  /** Unique to this process: the pod's name and random text. */
  readonly identity: string;
  readonly programVersion: string;
  /** The namespace of the Lease. */
  readonly namespace: string;
  readonly leaseName: string;
  /** The listen address of the HTTP server for probes and metrics. */
  readonly host: string;
  readonly port: number;
}

export interface OperatorRuntimeDeps {
  readonly credentials: Credentials;
  readonly clock: Clock;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** If set, wraps each of the runtime's transports, to intercept its requests to the API server. */
  readonly wrapTransport?: (transport: Transport) => Transport;
}

/** The field manager names under which the operator's writes appear in `managedFields`. */
const FIELD_MANAGER = "pika-operator";
const STATUS_FIELD_MANAGER = "pika-operator-status";
const HASH_ANNOTATION = "pika.io/intent-hash";
/** The maximum number of concurrent requests: enough for a controller with ten workers, and light for an API server. */
const MAX_CONNECTIONS = 16;
/**
 * The same timing as Kubernetes' own controllers. Without a renewal, the leader stops after 10 s, and another operator takes over
 * after 15 s.
 */
const LEASE = { durationMs: 15_000, renewDeadlineMs: 10_000, retryMs: 2_000 };
/** How long a shutdown waits for pending Events to be sent, in case the API server is down. */
const EVENTS_FLUSH_MS = 3_000;

export interface CacheSelection extends Selection {
  /**
   * Marks a resource without which the operator can do nothing.
   * The readiness probe fails if RBAC denies access to every essential cache.
   */
  readonly isEssential?: boolean;
  /** If true, the controllers start even if this resource's CustomResourceDefinition is missing. */
  readonly isOptional?: boolean;
}

export class OperatorRuntime implements Service {
  readonly client: KubeClient;
  /** Reads objects by name, even of resources that the operator may not list. */
  readonly reader: ObjectReader;
  readonly children: ChildWriter;
  readonly status: StatusWriter;
  readonly events: EventRecorder;
  readonly #deps: OperatorRuntimeDeps;
  readonly #elector: LeaseElector;
  readonly #transports: readonly Transport[];
  readonly #reflectorMetrics: ReflectorMetrics;
  readonly #controllerMetrics: ControllerMetrics;
  readonly #reflectors: Reflector[] = [];
  readonly #essential = new Set<Reflector>();
  readonly #stores: ObjectStore<KubeObject>[] = [];
  readonly #controllers: Controller[] = [];
  readonly #http: AdminHttp;
  #isLeading = false;
  #isStopping = false;
  /** Serializes the starts and stops of the controllers. */
  readonly #switches = new SerialQueue();

  constructor(options: OperatorRuntimeOptions, deps: OperatorRuntimeDeps) {
    const { clock, random, logger, metrics } = deps;
    this.#deps = deps;
    const apiMetrics = new ApiMetrics(metrics);
    const userAgent = `pika-operator/${options.programVersion}`;
    const wrap = deps.wrapTransport ?? ((transport) => transport);
    const transports = [MAX_CONNECTIONS, 1].map((maxConnections) =>
      wrap(new HttpsTransport({ maxConnections, userAgent }, { ...deps, metrics: apiMetrics })),
    );
    const [client, leaseClient] = transports.map((transport) => new KubeClient(transport)) as [KubeClient, KubeClient];
    this.#transports = transports;
    this.client = client;
    this.#reflectorMetrics = new ReflectorMetrics(metrics);
    this.#controllerMetrics = new ControllerMetrics(metrics);
    this.#controllerMetrics.leads(options.leaseName, false);
    const onChange = (isLeading: boolean) => {
      this.#isLeading = isLeading;
      this.#controllerMetrics.leads(options.leaseName, isLeading);
      this.#switchControllers();
    };
    const lease = { ...LEASE, identity: options.identity, namespace: options.namespace, name: options.leaseName };
    this.#elector = new LeaseElector(lease, { client: leaseClient, clock, random, logger, onChange });
    this.reader = new ObjectReader({ client, clock });
    const writers = { client, clock, reader: this.reader, fence: this.#elector };
    this.children = new ChildWriter({ fieldManager: FIELD_MANAGER, hashAnnotation: HASH_ANNOTATION }, writers);
    this.status = new StatusWriter({ fieldManager: STATUS_FIELD_MANAGER }, writers);
    this.events = new EventRecorder(
      { controller: "pika.io/operator", instance: options.identity },
      { client, clock, random, logger },
    );
    this.#http = new AdminHttp(options, {
      log: logger,
      metrics,
      hanging: () => findHanging(this.#watched(), clock.monotonicMs()),
      unready: () => this.#unready(),
    });
  }

  /** Whether this operator is the leader, and has renewed its Lease recently enough to act on that. */
  get isLeading(): boolean {
    return this.#elector.isFresh;
  }

  /** The port for probes and metrics. */
  get port(): number {
    return this.#http.port;
  }

  #watched(): WatchedCache[] {
    return this.#reflectors.map((reflector) => {
      const { name, isSettled, isForbidden, lastStepMs, lastError } = reflector;
      return { name, isSettled, isForbidden, lastStepMs, lastError, isEssential: this.#essential.has(reflector) };
    });
  }

  #unready(): readonly string[] {
    if (this.#isStopping) return ["the operator is stopping"];
    const { forbidden } = this.#elector;
    return [...findUnready(this.#watched()), ...(forbidden === undefined ? [] : [`the Lease: ${forbidden}`])];
  }

  /** Creates a cache of the selected objects, which is kept in sync from `start` on. */
  cache<T extends KubeObject>(selection: CacheSelection, options: ObjectStoreOptions<T> = {}): ObjectStore<T> {
    const store = new ObjectStore<T>(options);
    const source = new ApiObjectSource(selection, this.client);
    // The reflector stores the API server's objects without validation.
    // This cast is the only place that trusts them to be of type `T`.
    const untyped = store as unknown as ObjectStore<KubeObject>;
    const { resource, namespace, isMetadataOnly } = selection;
    const name = isMetadataOnly ? `${resource.plural}-metadata` : resource.plural;
    const reflector = new Reflector(
      { name, isOptional: selection.isOptional, ...(namespace === undefined ? {} : { namespace }) },
      { ...this.#deps, source, store: untyped, metrics: this.#reflectorMetrics },
    );
    this.#stores.push(untyped);
    this.#reflectors.push(reflector);
    if (selection.isEssential) this.#essential.add(reflector);
    return store;
  }

  /**
   * Creates a reader for users' Secrets, in one namespace or all.
   * Their metadata is watched, and their contents are read on demand.
   */
  secrets(where: Pick<Selection, "namespace" | "labelSelector">): SecretReader {
    const metadata = this.cache({ ...where, resource: SECRETS, isMetadataOnly: true });
    return new SecretReader(metadata, { client: this.client, clock: this.#deps.clock });
  }

  /** Runs a reconciler while this operator leads. */
  control(options: ControllerOptions, deps: Pick<ControllerDeps, "reconciler" | "keys" | "has">): Controller {
    const controller = new Controller(options, { ...this.#deps, ...deps, metrics: this.#controllerMetrics });
    this.#controllers.push(controller);
    return controller;
  }

  async start(): Promise<void> {
    await this.#http.start();
    for (const reflector of this.#reflectors) await reflector.start();
    await this.#elector.start();
    void Promise.all(this.#stores.map(({ settled }) => settled)).then(() => this.#switchControllers());
  }

  async stop(): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    this.#switchControllers();
    await this.#switches.settled();
    await Promise.race([this.events.flush(), delay(this.#deps.clock, EVENTS_FLUSH_MS)]);
    await stopAll([this.#http, ...this.#reflectors, this.#elector]);
    for (const transport of this.#transports) transport.close();
  }

  #switchControllers(): void {
    this.#switches
      .run(() => this.#switchNow())
      .catch((error) => {
        this.#deps.logger.error({ error: messageOf(error) }, "a controller could not be started or stopped");
      });
  }

  async #switchNow(): Promise<void> {
    const shallRun = this.#isLeading && !this.#isStopping && this.#stores.every(({ isSettled }) => isSettled);
    if (shallRun) for (const controller of this.#controllers) await controller.start();
    else await stopAll(this.#controllers);
  }
}
