/**
 * Reads users' Secrets on demand, so that the operator holds only the Secret data that it needs.
 * It watches only the metadata of Secrets. A Secret's data is fetched on first use, and again after its version has changed.
 * If RBAC forbids that watch, changes cannot be seen. The data is then fetched again once it is 8 s old.
 */

import type { V1Secret } from "@kubernetes/client-node";
import type { Clock } from "../../node/base/clock.ts";
import { isOlderVersion, type KubeObject, objectKey, type Resource, trimObject, type Wire } from "./core/api-object.ts";
import type { CallOptions, KubeClient } from "./kube-client.ts";
import { REREAD_MS } from "./object-reader.ts";
import type { ObjectStore } from "./object-store.ts";

/** A Kubernetes Secret. The values in `data` are base64-encoded. */
export type Secret = KubeObject & Pick<Wire<V1Secret>, "data" | "type">;

export const SECRETS: Resource = { group: "", version: "v1", plural: "secrets", kind: "Secret", isNamespaced: true };

/**
 * The maximum number of cached Secrets, enough for a thousand clusters.
 * Beyond it, the oldest entry is dropped, and is fetched again on demand.
 */
export const MAX_SECRETS = 4096;

export class SecretReader {
  /** The metadata cache of all watched Secrets. Controllers subscribe to its changes. */
  readonly metadata: ObjectStore<KubeObject>;
  readonly #deps: { readonly client: KubeClient; readonly clock: Clock };
  readonly #read = new Map<string, { readonly secret: Secret; readonly readAtMs: number }>();

  constructor(metadata: ObjectStore<KubeObject>, deps: { readonly client: KubeClient; readonly clock: Clock }) {
    this.metadata = metadata;
    this.#deps = deps;
    metadata.onChange(({ kind, key }) => {
      if (kind === "deleted") this.#read.delete(key);
    });
  }

  /**
   * Returns the Secret with its data, or undefined if it does not exist.
   * The result is never older than the version that the metadata watch has seen. API errors are passed on.
   */
  async read(namespace: string, name: string, options: CallOptions = {}): Promise<Secret | undefined> {
    const { client, clock } = this.#deps;
    const key = objectKey(namespace, name);
    const isWatchForbidden = this.metadata.forbidden !== undefined;
    if (!isWatchForbidden && this.metadata.byKey(key) === undefined) return undefined;
    const kept = isWatchForbidden ? this.#readLately(key) : this.#readAsKnown(key);
    if (kept) return kept;
    const found = await client.get<Secret>(SECRETS, { namespace, name }, options);
    this.#read.delete(key);
    if (found === undefined) return undefined;
    const secret = trimObject(found);
    this.#read.set(key, { secret, readAtMs: clock.monotonicMs() });
    const oldest = this.#read.keys().next();
    if (this.#read.size > MAX_SECRETS && !oldest.done) this.#read.delete(oldest.value);
    return secret;
  }

  #readAsKnown(key: string): Secret | undefined {
    const known = this.metadata.byKey(key)?.metadata;
    const secret = this.#read.get(key)?.secret;
    if (secret?.metadata.uid !== known?.uid) return undefined;
    return isOlderVersion(secret?.metadata.resourceVersion, known?.resourceVersion) ? undefined : secret;
  }

  #readLately(key: string): Secret | undefined {
    const kept = this.#read.get(key);
    return kept && this.#deps.clock.monotonicMs() - kept.readAtMs < REREAD_MS ? kept.secret : undefined;
  }
}
