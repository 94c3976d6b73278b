/** A stateless JSON client for the Kubernetes API calls that the operator makes. All calls pass on the transport's errors. */

import { readApiError, statusOf } from "./api-error.ts";
import { type KubeObject, pathOf, type Resource, type ResourceScope } from "./core/api-object.ts";
import { LineSplitter } from "./core/line-splitter.ts";
import type { ObjectEvent, ObjectEvents, ObjectPage } from "./object-source.ts";
import type { ApiRequest, ApiVerb, Transport } from "./transport.ts";

export interface CallOptions {
  readonly signal?: AbortSignal;
  /** The timeout of each attempt. Defaults to 15 s. */
  readonly timeoutMs?: number;
}

export interface ApplyOptions extends CallOptions {
  readonly fieldManager: string;
  /** Whether to take over conflicting fields from other field managers. */
  readonly isForced: boolean;
  readonly subresource?: "status";
  /** If true, the server validates the request and responds, but stores nothing. */
  readonly isDryRun?: boolean;
}

export interface DeleteOptions extends CallOptions {
  /** The object is deleted only if it has this UID. That protects a newer object with the same name. */
  readonly uid: string;
  /** If set, the object is deleted only if it still has this resourceVersion. */
  readonly resourceVersion?: string;
  /** Keeps the object's dependents, such as the pods of a StatefulSet. By default they are deleted in the background. */
  readonly isOrphaning?: boolean;
}

export interface CollectionQuery extends CallOptions {
  readonly namespace?: string;
  readonly parameters: Readonly<Record<string, string>>;
  /** Metadata only: objects come without spec, status and data. */
  readonly isMetadataOnly?: boolean;
}

/** The default request timeout. The API server's own limit is usually 60 s, and a worker should not hang that long. */
export const API_TIMEOUT_MS = 15_000;
/** Lists get a longer timeout, because a large page is slow on a busy server. */
const LIST_TIMEOUT_MS = 60_000;
const JSON_TYPE = "application/json";

interface Call extends CallOptions {
  readonly verb: ApiVerb;
  readonly method: ApiRequest["method"];
  readonly scope: ResourceScope;
  readonly parameters?: Readonly<Record<string, string>>;
  readonly body?: unknown;
  readonly contentType?: string;
  readonly accept?: string;
  readonly isRepeatable: boolean;
  readonly isRefusalFinal?: boolean;
}

export class KubeClient {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Fetches the object. Returns undefined if it does not exist. */
  async get<T extends KubeObject>(resource: Resource, scope: ResourceScope, options: CallOptions = {}) {
    try {
      return await this.#call<T>(resource, { ...options, verb: "get", method: "GET", scope, isRepeatable: true });
    } catch (error) {
      if (statusOf(error) === 404) return undefined;
      throw error;
    }
  }

  /** Creates the object, or fails with 409 if the name is taken. A dry run gets the same response, but stores nothing. */
  async create<T extends KubeObject>(
    resource: Resource,
    object: KubeObject,
    options: CallOptions & { readonly fieldManager?: string; readonly isDryRun?: boolean } = {},
  ): Promise<T> {
    const { namespace } = object.metadata;
    const scope = namespace === undefined ? {} : { namespace };
    const { fieldManager, isDryRun, ...call } = options;
    return this.#call<T>(resource, {
      ...call,
      parameters: { ...(fieldManager === undefined ? {} : { fieldManager }), ...(isDryRun ? { dryRun: "All" } : {}) },
      verb: "create",
      method: "POST",
      scope,
      body: object,
      isRepeatable: false,
    });
  }

  /** Replaces the object, or fails with 409 if its resourceVersion is outdated. */
  async update<T extends KubeObject>(resource: Resource, object: KubeObject, options: CallOptions = {}): Promise<T> {
    const scope = scopeOf(object);
    return this.#call<T>(resource, {
      ...options,
      verb: "update",
      method: "PUT",
      scope,
      body: object,
      isRepeatable: false,
    });
  }

  /** Merges `body` into the object (RFC 7386). */
  async merge<T extends KubeObject>(
    resource: Resource,
    call: CallOptions & { readonly scope: ResourceScope; readonly body: unknown },
  ): Promise<T> {
    return this.#call<T>(resource, {
      ...call,
      verb: "patch",
      method: "PATCH",
      contentType: "application/merge-patch+json",
      isRepeatable: true,
    });
  }

  /** Server-side apply: creates the object, or sets the given fields on the existing one. */
  async apply<T extends KubeObject>(resource: Resource, object: KubeObject, options: ApplyOptions): Promise<T> {
    const { fieldManager, isForced, subresource, isDryRun, ...call } = options;
    return this.#call<T>(resource, {
      ...call,
      verb: "apply",
      method: "PATCH",
      scope: { ...scopeOf(object), ...(subresource === undefined ? {} : { subresource }) },
      parameters: { fieldManager, force: String(isForced), ...(isDryRun ? { dryRun: "All" } : {}) },
      body: object,
      contentType: "application/apply-patch+yaml",
      isRepeatable: true,
    });
  }

  /** Deletes the object. Returns false if it no longer exists. */
  async delete(resource: Resource, scope: ResourceScope, options: DeleteOptions): Promise<boolean> {
    const { uid, resourceVersion, isOrphaning, ...call } = options;
    const propagationPolicy = isOrphaning ? "Orphan" : "Background";
    const preconditions = { uid, ...(resourceVersion === undefined ? {} : { resourceVersion }) };
    const body = { kind: "DeleteOptions", apiVersion: "v1", preconditions, propagationPolicy };
    try {
      await this.#call(resource, { ...call, verb: "delete", method: "DELETE", scope, body, isRepeatable: true });
      return true;
    } catch (error) {
      if (statusOf(error) === 404) return false;
      throw error;
    }
  }

  /**
   * Evicts a pod, or fails with 429 if a PodDisruptionBudget forbids that.
   * Returns false if the pod with this UID no longer exists.
   * Source: Kubernetes, "API-initiated eviction".
   * @param options.isDryRun only checks whether the eviction is allowed, without using up any disruption budget.
   */
  async evict(
    pods: Resource,
    pod: KubeObject,
    { isDryRun = false, ...options }: CallOptions & { readonly isDryRun?: boolean } = {},
  ): Promise<boolean> {
    const { namespace = "", name = "", uid } = pod.metadata;
    const deleteOptions = { preconditions: { uid }, ...(isDryRun ? { dryRun: ["All"] } : {}) };
    const body = { apiVersion: "policy/v1", kind: "Eviction", metadata: { namespace, name }, deleteOptions };
    const scope = { namespace, name, subresource: "eviction" } as const;
    const call = { ...options, verb: "create", method: "POST", scope, body } as const;
    try {
      await this.#call(pods, { ...call, isRepeatable: true, isRefusalFinal: true });
      return true;
    } catch (error) {
      const status = statusOf(error);
      if (status === 404 || status === 409) return false;
      throw error;
    }
  }

  /** Fetches one page of a list. The items have no `kind`, which the server sets only on the list itself. */
  async listPage(resource: Resource, query: CollectionQuery): Promise<ObjectPage> {
    const list = await this.#call<ListBody>(resource, {
      ...callOf(query, "PartialObjectMetadataList"),
      timeoutMs: query.timeoutMs ?? LIST_TIMEOUT_MS,
      verb: "list",
      method: "GET",
      isRepeatable: true,
    });
    const { resourceVersion = "", continue: continueToken = "" } = list.metadata ?? {};
    return { items: list.items ?? [], resourceVersion, continueToken };
  }

  /** Opens a watch on a collection. `query.parameters` say where it starts. */
  async watch(resource: Resource, query: CollectionQuery): Promise<ObjectEvents> {
    const call = {
      ...callOf(query, "PartialObjectMetadata"),
      verb: "watch",
      method: "GET",
      isRepeatable: true,
    } as const;
    const stream = await this.#transport.open(requestOf(resource, call));
    return {
      [Symbol.asyncIterator]: () => readEvents(stream, `watch ${resource.plural}`),
      close: () => stream.close(),
    };
  }

  async #call<T>(resource: Resource, call: Call): Promise<T> {
    const reply = await this.#transport.send(requestOf(resource, call));
    return JSON.parse(reply.body) as T;
  }
}

interface ListBody {
  readonly metadata?: { readonly resourceVersion?: string; readonly continue?: string };
  readonly items?: readonly KubeObject[] | null;
}

function scopeOf({ metadata: { namespace, name = "" } }: KubeObject): ResourceScope {
  return namespace === undefined ? { name } : { namespace, name };
}

function callOf({ namespace, parameters, isMetadataOnly, signal, timeoutMs }: CollectionQuery, kind: string) {
  return {
    scope: namespace === undefined ? {} : { namespace },
    parameters,
    ...(isMetadataOnly ? { accept: `${JSON_TYPE};as=${kind};g=meta.k8s.io;v=v1` } : {}),
    ...(signal === undefined ? {} : { signal }),
    ...(timeoutMs === undefined ? {} : { timeoutMs }),
  };
}

function requestOf(resource: Resource, call: Call): ApiRequest {
  const query = new URLSearchParams(call.parameters).toString();
  return {
    verb: call.verb,
    method: call.method,
    resource: resource.plural,
    path: pathOf(resource, call.scope) + (query === "" ? "" : `?${query}`),
    headers: {
      accept: call.accept ?? JSON_TYPE,
      ...(call.body === undefined ? {} : { "content-type": call.contentType ?? JSON_TYPE }),
    },
    ...(call.body === undefined ? {} : { body: JSON.stringify(call.body) }),
    isRepeatable: call.isRepeatable,
    ...(call.isRefusalFinal ? { isRefusalFinal: true } : {}),
    timeoutMs: call.timeoutMs ?? API_TIMEOUT_MS,
    ...(call.signal === undefined ? {} : { signal: call.signal }),
  };
}

async function* readEvents(stream: AsyncIterable<Uint8Array>, what: string): AsyncGenerator<ObjectEvent> {
  const splitter = new LineSplitter();
  for await (const chunk of stream) {
    for (const line of splitter.push(chunk)) {
      const event = JSON.parse(line) as { readonly type: string; readonly object: KubeObject };
      if (event.type === "ERROR") throw readApiError({ what, status: 0, body: JSON.stringify(event.object) });
      yield event as ObjectEvent;
    }
  }
}
