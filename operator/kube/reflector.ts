/**
 * Keeps an ObjectStore in sync with the API server, by listing and then watching. core/reflector-state.ts decides the steps.
 *
 * Invariants:
 * - The reflector keeps running until it is stopped, whatever the server does.
 * - At most one request is in flight.
 * - A watch that delivers nothing for SILENCE_MS, not even a bookmark, counts as dead.
 * - If RBAC denies access, the store is marked as forbidden. Retries continue, so the store recovers once access is granted.
 */

import { type Clock, delay } from "../../node/base/clock.ts";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import type { Service } from "../../node/base/lifecycle.ts";
import type { Logger } from "../../node/base/log.ts";
import { ApiError } from "./api-error.ts";
import type { KubeObject } from "./core/api-object.ts";
import { ReflectorState, type ReflectorStep } from "./core/reflector-state.ts";
import type { ObjectEvent, ObjectEvents, ObjectSource } from "./object-source.ts";
import type { Listing, ObjectStore } from "./object-store.ts";
import type { ReflectorMetrics } from "./reflector-metrics.ts";

export interface ReflectorOptions {
  /** The resource's name in logs and metrics, such as `statefulsets`. */
  readonly name: string;
  /** The watched namespace, for logs and metrics. Absent if all namespaces are watched. */
  readonly namespace?: string;
  /** The number of objects per page of a list. Defaults to 500. */
  readonly pageSize?: number;
  /** If true, the operator keeps working when this resource's CustomResourceDefinition is not installed. */
  readonly isOptional?: boolean | undefined;
}

export interface ReflectorDeps {
  readonly source: ObjectSource;
  readonly store: ObjectStore<KubeObject>;
  readonly clock: Clock;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
  readonly logger: Logger;
  readonly metrics: ReflectorMetrics;
}

const PAGE_SIZE = 500;
/**
 * A watch that receives nothing for this long is considered dead. The API server sends a bookmark about once a minute, so two
 * have been missed by then.
 */
export const SILENCE_MS = 150_000;
/**
 * A streamed list is abandoned if the API server sends nothing for this long.
 * The limit is short, because a server that supports streamed lists sends the first object at once.
 */
export const STREAM_LIST_SILENCE_MS = 20_000;
/** Each watch lasts a random five to ten minutes, so that the watches of many reflectors do not end together. */
const MIN_WATCH_SECONDS = 300;
/** The bookmark that ends the objects of a streamed list has this annotation. */
const INITIAL_END = "k8s.io/initial-events-end";

/** Thrown to abandon a watch that went silent, or whose initial list was incomplete or stale. */
class AbandonedWatch extends Error {}

export class Reflector implements Service {
  readonly #options: ReflectorOptions;
  readonly #deps: ReflectorDeps;
  readonly #state = new ReflectorState();
  #stopping = new AbortController();
  #running: Promise<void> | undefined;
  #lastStepMs: number;
  #lastError: string | undefined;

  constructor(options: ReflectorOptions, deps: ReflectorDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#lastStepMs = deps.clock.monotonicMs();
  }

  get name(): string {
    return this.#options.name;
  }

  get isSettled(): boolean {
    return this.#deps.store.isSettled;
  }

  get isForbidden(): boolean {
    return this.#deps.store.forbidden !== undefined;
  }

  /** When the reflector last started a request or received data, on the monotonic clock. An old value means that it hangs. */
  get lastStepMs(): number {
    return this.#lastStepMs;
  }

  /** The error of the last failed list or watch; undefined while the reflector works. */
  get lastError(): string | undefined {
    return this.#lastError;
  }

  async start(): Promise<void> {
    if (this.#running) return;
    this.#stopping = new AbortController();
    this.#running = this.#run(this.#stopping.signal);
  }

  async stop(): Promise<void> {
    this.#stopping.abort(new OperatingError("Stopped", `the watch of ${this.name} is stopping`));
    await this.#running;
    this.#running = undefined;
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#deps;
    while (!signal.aborted) {
      const step = this.#state.next(clock.monotonicMs(), random());
      try {
        if (step.delayMs > 0) await delay(clock, step.delayMs, signal);
        this.#lastStepMs = clock.monotonicMs();
        await this.#take(step, signal);
      } catch (error) {
        if (!signal.aborted) this.#fail(error, step);
      }
    }
  }

  #fail(error: unknown, step: ReflectorStep): void {
    const { metrics, logger, clock } = this.#deps;
    const isUnknown = error instanceof ApiError && error.status === 404;
    const message = `${messageOf(error)}${isUnknown ? "; is its CustomResourceDefinition installed?" : ""}`;
    this.#lastError = message;
    metrics.failed(this.name, error instanceof ApiError ? String(error.status) : "none");
    logger.info({ ...this.#about, step: step.kind, error }, "a watch was interrupted");
    if (error instanceof AbandonedWatch) {
      if (step.kind === "streamList" && this.#state.isListDue) this.#state.streamRefused();
      else this.#state.watchSilent(clock.monotonicMs());
      return;
    }
    const isAnswer = error instanceof ApiError;
    this.#state.failed(
      { status: isAnswer ? error.status : 0, retryAfterMs: isAnswer ? error.retryAfterMs : undefined },
      step,
    );
    if (this.#state.isForbidden) this.#forbid(message);
    else if (this.#state.isUndefined && this.#options.isOptional) this.#markUndefined();
  }

  #markUndefined(): void {
    const { store, metrics, logger } = this.#deps;
    if (!store.isUndefined) logger.warn(this.#about, "the CustomResourceDefinition of this resource is not installed");
    store.markUndefined();
    metrics.isForbidden(this.#about, false);
  }

  get #about() {
    const { name, namespace } = this.#options;
    return { resource: name, ...(namespace === undefined ? {} : { namespace }) };
  }

  #forbid(message: string): void {
    const { store, metrics, logger } = this.#deps;
    if (!this.isForbidden)
      logger.warn({ ...this.#about, message }, "the operator lacks permission to list and watch this resource");
    store.forbid(message);
    metrics.isForbidden(this.#about, true);
  }

  /** Clears the last error and the forbidden state, after a list has succeeded or a watch has resumed. */
  #allow(): void {
    const { store, metrics, logger } = this.#deps;
    this.#lastError = undefined;
    metrics.isForbidden(this.#about, false);
    if (this.isForbidden) logger.warn(this.#about, "the operator has permission to list and watch this resource again");
    store.forbid(undefined);
  }

  async #take(step: ReflectorStep, signal: AbortSignal): Promise<void> {
    switch (step.kind) {
      case "list":
        return this.#list(step.isPaged, signal);
      case "streamList":
        return this.#streamList(signal);
      case "watch":
        return this.#watch(step.resourceVersion, signal);
    }
  }

  async #list(isPaged: boolean, signal: AbortSignal): Promise<void> {
    const { source, clock, metrics, store } = this.#deps;
    metrics.listed(this.name);
    let listing: Listing<KubeObject> | undefined;
    let continueToken = "";
    let resourceVersion = "";
    do {
      const limit = isPaged ? (this.#options.pageSize ?? PAGE_SIZE) : undefined;
      const page = await source.list({ limit, continueToken, signal });
      this.#lastStepMs = clock.monotonicMs();
      resourceVersion = page.resourceVersion;
      listing ??= this.#beginList(resourceVersion);
      for (const item of page.items) listing.put(item);
      continueToken = page.continueToken;
    } while (continueToken !== "");
    listing.finish(resourceVersion);
    this.#allow();
    this.#state.listed(resourceVersion, clock.monotonicMs());
    metrics.holds(this.#about, store.count);
  }

  /**
   * Starts replacing the cache's contents with a list of this version.
   * @throws OperatingError `StaleList` if the list is refused as older than the cache.
   */
  #beginList(resourceVersion: string): Listing<KubeObject> {
    const verdict = this.#state.judgeList(resourceVersion);
    if (verdict === "refuse") {
      const text = `the list at resourceVersion ${resourceVersion} is older than the cache, which is at ${this.#state.resourceVersion}`;
      throw new OperatingError("StaleList", text);
    }
    if (verdict === "rollback") {
      this.#deps.logger.warn(
        { ...this.#about, resourceVersion },
        "the API server's resourceVersion went backwards; replacing the cache with its list",
      );
    }
    return this.#deps.store.beginList({ isRollback: verdict === "rollback" });
  }

  /**
   * Runs a streamed list: a watch that first sends all existing objects, and then their changes.
   * Objects arrive one by one, so no large response is buffered.
   */
  async #streamList(signal: AbortSignal): Promise<void> {
    const { store, clock, metrics } = this.#deps;
    metrics.listed(this.name);
    const listing = store.beginList({ isRollback: false });
    let isListed = false;
    await this.#follow({ resourceVersion: "", isInitialList: true, signal }, (event) => {
      if (isListed) return this.#takeEvent(event);
      if (event.type === "DELETED") store.remove(event.object);
      else if (event.type !== "BOOKMARK") listing.put(event.object);
      else if (event.object.metadata.annotations?.[INITIAL_END] === "true") {
        const { resourceVersion = "" } = event.object.metadata;
        // Abandon a streamed list that turns out to be older than the cache.
        // Otherwise `finish` would remove newer objects, which the list lacks.
        // The objects that were already streamed did no harm, because the cache ignores older versions.
        //
        // Do so even if the API server seems to be restored from a backup ("rollback").
        // Rolling the cache back needs the list's version before its objects, and only an ordinary list provides that.
        if (this.#state.judgeList(resourceVersion) !== "take") throw new AbandonedWatch("the streamed list was stale");
        listing.finish(resourceVersion);
        this.#allow();
        this.#state.listed(resourceVersion, clock.monotonicMs());
        metrics.holds(this.#about, store.count);
        isListed = true;
      }
      return isListed;
    });
  }

  async #watch(resourceVersion: string, signal: AbortSignal): Promise<void> {
    await this.#follow({ resourceVersion, isInitialList: false, signal }, (event) => this.#takeEvent(event));
  }

  #takeEvent({ type, object }: ObjectEvent): true {
    const { store, clock, metrics } = this.#deps;
    if (type === "DELETED") store.remove(object);
    else if (type !== "BOOKMARK") store.put(object);
    this.#state.progressed(object.metadata.resourceVersion, clock.monotonicMs());
    metrics.holds(this.#about, store.count);
    return true;
  }

  /**
   * Opens a watch, and passes each event to `take` until the server ends the watch.
   * `take` returns false while a streamed list is still sending the existing objects, and true afterwards.
   * The result selects the timeout for the next event.
   */
  async #follow(
    query: { readonly resourceVersion: string; readonly isInitialList: boolean; readonly signal: AbortSignal },
    take: (event: ObjectEvent) => boolean,
  ): Promise<void> {
    const { source, clock, metrics, random } = this.#deps;
    metrics.watched(this.name);
    const timeoutSeconds = Math.floor(MIN_WATCH_SECONDS * (1 + random()));
    const events = await source.watch({ ...query, timeoutSeconds });
    this.#state.watchOpened(clock.monotonicMs());
    if (!query.isInitialList) this.#allow();
    let isListed = !query.isInitialList;
    const reader = new EventReader(events, clock, query.signal);
    try {
      for (;;) {
        const event = await reader.next(isListed ? SILENCE_MS : STREAM_LIST_SILENCE_MS);
        if (event === undefined) break;
        this.#lastStepMs = clock.monotonicMs();
        metrics.received(this.name);
        isListed = take(event);
      }
    } finally {
      reader.close();
    }
    if (!isListed) throw new AbandonedWatch("the watch ended before its initial list was complete");
    this.#state.watchEnded(clock.monotonicMs());
  }
}

/** Reads watch events with an idle timeout. A timeout or an abort ends the read even if the underlying stream hangs. */
class EventReader {
  readonly #events: ObjectEvents;
  readonly #iterator: AsyncIterator<ObjectEvent>;
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  /** Rejects the pending call of `next`. */
  #giveUp: (error: unknown) => void = () => {};
  readonly #abort = () => this.#giveUp(this.#signal.reason);

  constructor(events: ObjectEvents, clock: Clock, signal: AbortSignal) {
    this.#events = events;
    this.#iterator = events[Symbol.asyncIterator]();
    this.#clock = clock;
    this.#signal = signal;
    signal.addEventListener("abort", this.#abort, { once: true });
  }

  /**
   * Returns the next event, or undefined when the watch has ended.
   * @throws AbandonedWatch if no event arrives within `silenceMs`.
   */
  async next(silenceMs: number): Promise<ObjectEvent | undefined> {
    this.#signal.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<IteratorResult<ObjectEvent>>();
    this.#giveUp = reject;
    const timer = this.#clock.after(silenceMs, () =>
      reject(new AbandonedWatch(`the watch received nothing for ${silenceMs} ms`)),
    );
    this.#iterator.next().then(resolve, reject);
    try {
      const result = await promise;
      return result.done ? undefined : result.value;
    } finally {
      timer.cancel();
    }
  }

  close(): void {
    this.#signal.removeEventListener("abort", this.#abort);
    this.#events.close();
  }
}
