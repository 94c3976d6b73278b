/**
 * Reads one Kubernetes object by name, normally from the cache.
 * If the operator may not list and watch the resource type, that cache is stale or empty.
 * The reader then fetches the object with a GET, and reuses the result for 8 s.
 */

import type { Clock } from "../../node/base/clock.ts";
import { type KubeObject, objectKey, type Resource, type ResourceScope } from "./core/api-object.ts";
import type { CallOptions, KubeClient } from "./kube-client.ts";
import type { ObjectStore } from "./object-store.ts";

export interface ReadCall extends CallOptions {
  readonly resource: Resource;
  readonly store: ObjectStore<KubeObject>;
}

/**
 * If a resource cannot be watched, an object fetched with GET is cached for this long. A change can go unnoticed meanwhile.
 * The next reconcile comes within 5 s more, which leaves time to pass a new password on within 15 s.
 */
export const REREAD_MS = 8000;
/**
 * The most objects whose last fetch time is remembered, enough for a few hundred clusters.
 * Beyond that, some objects are fetched more often.
 */
const MAX_REMEMBERED = 10_000;

export class ObjectReader {
  readonly #deps: { readonly client: KubeClient; readonly clock: Clock };
  /** When each object was last fetched from the API server, keyed by resource and object key. The oldest entry is first. */
  readonly #readAtMs = new Map<string, number>();

  constructor(deps: { readonly client: KubeClient; readonly clock: Clock }) {
    this.#deps = deps;
  }

  /** Returns the object, or undefined if it does not exist. A cache miss goes to the API server. Throws the client's errors. */
  async read(scope: ResourceScope & { readonly name: string }, call: ReadCall): Promise<KubeObject | undefined> {
    const { resource, store, ...options } = call;
    const key = objectKey(scope.namespace, scope.name);
    const cached = store.byKey(key);
    const isWatchForbidden = store.forbidden !== undefined;
    // A cache miss is always confirmed with the API server, because the caller will create an object that is missing.
    if (cached && (!isWatchForbidden || this.#wasReadLately(resource, key))) return cached;
    const object = await this.#deps.client.get<KubeObject>(resource, scope, options);
    if (!isWatchForbidden) return object;
    this.#remember(resource, key);
    if (object) store.put(object);
    else if (cached) store.remove(withoutVersion(cached));
    return store.byKey(key);
  }

  #wasReadLately({ group, plural }: Resource, key: string): boolean {
    const readAtMs = this.#readAtMs.get(`${group}/${plural} ${key}`);
    return readAtMs !== undefined && this.#deps.clock.monotonicMs() - readAtMs < REREAD_MS;
  }

  #remember({ group, plural }: Resource, key: string): void {
    const id = `${group}/${plural} ${key}`;
    this.#readAtMs.delete(id);
    this.#readAtMs.set(id, this.#deps.clock.monotonicMs());
    const oldest = this.#readAtMs.keys().next();
    if (this.#readAtMs.size > MAX_REMEMBERED && !oldest.done) this.#readAtMs.delete(oldest.value);
  }
}

/**
 * Returns a copy of `object` without its resourceVersion, for `store.remove`.
 * When a GET finds an object missing, the version at which it was deleted is unknown.
 */
function withoutVersion(object: KubeObject): KubeObject {
  const { resourceVersion: _, ...metadata } = object.metadata;
  return { ...object, metadata };
}
