/**
 * Reads one object by its name: from a cache, or from the API server where the cache may not be believed.
 * Without the right to list and watch a resource a cache is old or empty; then each object is asked for by name, no more
 * often than each 10 s, and what came is kept in the store until it is asked for again.
 */

import type { Clock } from "../../node/base/clock.ts";
import { type KubeObject, objectKey, type Resource, type ResourceScope } from "./core/api-object.ts";
import type { CallOptions, KubeClient } from "./kube-client.ts";
import type { ObjectStore } from "./object-store.ts";

export interface ReadCall extends CallOptions {
  readonly resource: Resource;
  readonly store: ObjectStore<KubeObject>;
}

/** Whoever waits for a change that nobody reports waits this long at most. */
export const REREAD_MS = 10_000;
/** The children of some hundred clusters; of more, some are read more often. */
const MAX_REMEMBERED = 10_000;

export class ObjectReader {
  readonly #deps: { readonly client: KubeClient; readonly clock: Clock };
  /** When each object was last asked for, by resource and key, oldest first. */
  readonly #readAtMs = new Map<string, number>();

  constructor(deps: { readonly client: KubeClient; readonly clock: Clock }) {
    this.#deps = deps;
  }

  /** The object, or undefined where there is none; it is asked for where the cache lacks it. Throws as the client does. */
  async read(scope: ResourceScope & { readonly name: string }, call: ReadCall): Promise<KubeObject | undefined> {
    const { resource, store, ...options } = call;
    const key = objectKey(scope.namespace, scope.name);
    const cached = store.byKey(key);
    const isBlind = store.forbidden !== undefined;
    // That there is none is believed of nobody but the server: whoever hears it makes one.
    if (cached && (!isBlind || this.#wasReadLately(resource, key))) return cached;
    const object = await this.#deps.client.get<KubeObject>(resource, scope, options);
    if (!isBlind) return object;
    this.#remember(resource, key);
    if (object) store.put(object);
    else if (cached) store.remove(endOf(cached));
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

/** Which version its end has nobody reported. */
function endOf(object: KubeObject): KubeObject {
  const { resourceVersion: _, ...metadata } = object.metadata;
  return { ...object, metadata };
}
