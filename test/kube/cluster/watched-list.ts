/**
 * A local cache of one Kubernetes collection, kept current by a watch. Harness code can poll the cache without sending requests
 * to the API server. If the watch breaks, the cache keeps its last objects until it has listed the collection again.
 */

import { delay, SystemClock } from "../../../node/base/clock.ts";
import type { KubeApi, KubeObject } from "../control-plane/kube-api.ts";

interface WatchEvent<T> {
  readonly type: "ADDED" | "MODIFIED" | "DELETED" | "ERROR";
  readonly object: T;
}

interface Listed<T> {
  readonly metadata: { readonly resourceVersion: string };
  readonly items: readonly T[];
}

const clock = new SystemClock();
const RETRY_MS = 200;

export class WatchedList<T extends KubeObject> {
  readonly #api: KubeApi;
  readonly #path: string;
  readonly #stopping = new AbortController();
  #objects = new Map<string, T>();
  #working: Promise<void> = Promise.resolve();

  /** @param path the collection's API path, without a query string. */
  constructor(api: KubeApi, path: string) {
    this.#api = api;
    this.#path = path;
  }

  /** The objects by name, or by `namespace/name` if the collection spans all namespaces. Empty until the first list arrives. */
  get objects(): ReadonlyMap<string, T> {
    return this.#objects;
  }

  get all(): readonly T[] {
    return [...this.#objects.values()];
  }

  start(): void {
    this.#working = this.#work();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#working;
  }

  #keyOf({ metadata: { namespace, name } }: T): string {
    return namespace === undefined || this.#path.includes("/namespaces/") ? name : `${namespace}/${name}`;
  }

  async #work(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      // Errors are retried: the namespace may have been deleted, or a test may have killed the API server.
      await this.#listAndWatch(signal).catch(() => undefined);
      if (!signal.aborted) await delay(clock, RETRY_MS);
    }
  }

  async #listAndWatch(signal: AbortSignal): Promise<void> {
    const { metadata, items } = await this.#api.get<Listed<T>>(this.#path);
    this.#objects = new Map(items.map((item) => [this.#keyOf(item), item]));
    const query = `?watch=true&resourceVersion=${metadata.resourceVersion}`;
    for await (const line of this.#api.lines(`${this.#path}${query}`, signal)) {
      const { type, object } = JSON.parse(line) as WatchEvent<T>;
      if (type === "ERROR") return;
      if (type === "DELETED") this.#objects.delete(this.#keyOf(object));
      else this.#objects.set(this.#keyOf(object), object);
    }
  }
}
