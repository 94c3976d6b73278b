/**
 * A fake Kubernetes API server that implements Transport, for tests of code that writes objects. It supports resource versions,
 * UIDs, preconditions, conflicts, the status subresource, and server-side apply, which merges maps and replaces lists.
 * For watches, use memory-objects.ts.
 */

import { ApiError } from "../../../operator/kube/api-error.ts";
import type { KubeObject } from "../../../operator/kube/core/api-object.ts";
import type { ApiReply, ApiRequest, ApiStream, Transport } from "../../../operator/kube/transport.ts";

type Fields = Record<string, unknown>;
export type StoredObject = KubeObject & Record<string, unknown>;

export class MemoryApi implements Transport {
  readonly objects = new Map<string, StoredObject>();
  /** The verb and path of every request so far, such as `apply /api/v1/…`. */
  readonly requests: string[] = [];
  readonly bodies: Fields[] = [];
  /** Called before each request is handled. A test can throw here, or change the stored objects. */
  before: (request: ApiRequest) => void = () => {};
  /** Each successful response waits for this promise, so a test can delay responses. */
  gate: Promise<void> = Promise.resolve();
  /**
   * The last body that each field manager applied, keyed by manager and path.
   * A field that two managers have set is removed as soon as either omits it.
   */
  readonly #applied = new Map<string, Fields>();
  #version = 100;
  #uid = 1;

  async send(request: ApiRequest): Promise<ApiReply> {
    const [path = ""] = request.path.split("?");
    this.requests.push(`${request.verb} ${path}`);
    const body = request.body === undefined ? {} : (JSON.parse(request.body) as Fields);
    this.bodies.push(body);
    this.before(request);
    const answer = structuredClone(this.#answer(request, path, body));
    await this.gate;
    return { status: 200, body: JSON.stringify(answer) };
  }

  async open(): Promise<ApiStream> {
    throw new Error("watches are not pretended here");
  }

  close(): void {}

  /** Stores an object directly, as if another client had written it. Returns the stored object. */
  put(path: string, object: object): StoredObject {
    const before = this.objects.get(path);
    const given = object as StoredObject;
    const metadata = {
      ...given.metadata,
      uid: before?.metadata.uid ?? given.metadata.uid ?? `uid-${this.#uid++}`,
      resourceVersion: String(++this.#version),
    };
    const stored = { ...structuredClone(given), metadata } as StoredObject;
    this.objects.set(path, stored);
    return structuredClone(stored);
  }

  #answer({ verb, path: whole }: ApiRequest, path: string, body: Fields): object {
    const [, query = ""] = whole.split("?");
    if (verb === "create") return this.#create(path, body);
    if (verb === "list" && query === "")
      return { items: [...this.objects].flatMap(([key, object]) => (key.startsWith(`${path}/`) ? [object] : [])) };
    const isStatus = path.endsWith("/status");
    const target = isStatus ? path.slice(0, -"/status".length) : path;
    const stored = this.objects.get(target);
    if (verb === "apply") {
      const manager = new URLSearchParams(query).get("fieldManager") ?? "";
      return this.#apply({ target, stored, body, isStatus, manager });
    }
    if (!stored) throw refusal(404, "NotFound");
    if (verb === "get") return stored;
    if (verb === "delete") {
      checkPreconditions(stored, body.preconditions as Fields | undefined);
      this.objects.delete(target);
      return stored;
    }
    if (verb === "update") checkPreconditions(stored, body.metadata as Fields);
    return this.put(target, verb === "update" ? body : merge(stored, body));
  }

  #create(path: string, body: Fields): object {
    const name = (body as unknown as KubeObject).metadata.name ?? "";
    if (this.objects.has(`${path}/${name}`)) throw refusal(409, "AlreadyExists");
    return this.put(`${path}/${name}`, body);
  }

  #apply(call: {
    target: string;
    stored: StoredObject | undefined;
    body: Fields;
    isStatus: boolean;
    manager: string;
  }): object {
    const { target, stored, body, isStatus, manager } = call;
    const { uid, resourceVersion } = (body as unknown as KubeObject).metadata;
    if (uid !== undefined && stored === undefined) throw refusal(409, "Conflict");
    if (uid !== undefined && stored?.metadata.uid !== uid) throw refusal(422, "Invalid", ["metadata.uid"]);
    if (stored) checkPreconditions(stored, resourceVersion === undefined ? {} : { resourceVersion });
    if (isStatus) {
      if (!stored) throw refusal(404, "NotFound");
      return this.put(target, { ...stored, status: body.status });
    }
    const key = `${manager} ${target}`;
    const before = this.#applied.get(key);
    this.#applied.set(key, structuredClone(body));
    if (!stored) return this.put(target, body);
    return this.put(target, merge(before ? withoutDropped(stored, before, body) : stored, body));
  }
}

function refusal(status: number, reason: string, fields: readonly string[] = []): ApiError {
  return new ApiError(`${status} ${reason}`, { status, reason, fields });
}

function checkPreconditions(stored: StoredObject, wanted: Fields | undefined): void {
  for (const name of ["uid", "resourceVersion"] as const) {
    if (wanted?.[name] !== undefined && wanted[name] !== stored.metadata[name]) throw refusal(409, "Conflict");
  }
}

/** Returns `stored` without the fields that the previous apply (`before`) set and the new one (`body`) omits. */
function withoutDropped<T>(stored: T, before: unknown, body: unknown): T {
  if (!isMap(stored) || !isMap(before)) return stored;
  const kept: Fields = { ...stored };
  for (const [name, value] of Object.entries(before)) {
    const now = isMap(body) ? body[name] : undefined;
    if (isMap(value)) kept[name] = withoutDropped(kept[name], value, now);
    else if (now === undefined) delete kept[name];
  }
  return kept as T;
}

function isMap(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function merge<T>(base: T, over: unknown): T {
  if (typeof base !== "object" || base === null || typeof over !== "object" || Array.isArray(over)) return over as T;
  const merged: Fields = { ...(base as Fields) };
  for (const [name, value] of Object.entries(over ?? {})) merged[name] = merge(merged[name], value);
  return merged as T;
}
