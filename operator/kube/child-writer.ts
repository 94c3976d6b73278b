/**
 * Makes the objects that we control what they should be, with server-side apply.
 * Invariants: an object of that name that isn't controlled by the owner's UID is never touched; nothing is sent where
 * the hash of our last intent is the present one's and each field of it is as it was set, so a hand edit heals and rest
 * costs nothing; deletions go to one UID and version; nothing is written without a fresh Lease.
 * Between a look that found nothing and the apply, somebody else may make an object of that name: it would get our
 * fields. Server-side apply has no precondition of absence; the look goes to the API server, not to the cache. Secrets
 * are therefore created and not applied at first: another operator's random value must not be replaced by ours.
 */

import { createHash } from "node:crypto";
import { assert } from "../../node/base/assert.ts";
import { OperatingError } from "../../node/base/errors.ts";
import { isOtherUid, statusOf } from "./api-error.ts";
import { apiVersionOf, controllerUidOf, type KubeObject, keyOf, type Resource } from "./core/api-object.ts";
import { type Metadata, planInheritedPatch, withInherited } from "./core/inherited-keys.ts";
import { canonicalJson, findDifference } from "./core/intent.ts";
import { type Fence, requireFresh } from "./fence.ts";
import type { CallOptions, KubeClient } from "./kube-client.ts";
import type { ObjectReader } from "./object-reader.ts";
import type { ObjectStore } from "./object-store.ts";
import { SECRETS } from "./secret-reader.ts";

/** The object whose children are written: its controller reference goes on each. */
export interface Owner {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
}

export type ApplyResult =
  | { readonly kind: "Unchanged" | "Applied"; readonly object: KubeObject; readonly difference: string | undefined }
  /** There is an object of that name that isn't ours. */
  | { readonly kind: "FieldConflict"; readonly message: string }
  /** The one of that name is being deleted: try again when it is gone. */
  | { readonly kind: "Terminating" }
  /** It is not of the version any more that was looked at: look again. */
  | { readonly kind: "Outdated" };

export interface ChildCall extends CallOptions {
  readonly owner: Owner;
  readonly resource: Resource;
  /** The cache of the resource: what is written is read from it at once. */
  readonly store: ObjectStore<KubeObject>;
  /** Only if nobody changed it since this version. */
  readonly resourceVersion?: string | undefined;
  /** Whether an owner that is deleted in the foreground waits for it; default: it does. */
  readonly blocksOwner?: boolean;
  /** Labels and annotations to add. Those of the intent win. */
  readonly inherited?: Metadata | undefined;
}

export interface ChildWriterOptions {
  readonly fieldManager: string;
  /** Annotation that holds the hash of the last intent: `pika.io/intent-hash`. */
  readonly hashAnnotation: string;
}

export class ChildWriter {
  readonly #options: ChildWriterOptions;
  readonly #client: KubeClient;
  readonly #reader: ObjectReader;
  readonly #fence: Fence;

  constructor(
    options: ChildWriterOptions,
    deps: { readonly client: KubeClient; readonly reader: ObjectReader; readonly fence: Fence },
  ) {
    this.#options = options;
    this.#client = deps.client;
    this.#reader = deps.reader;
    this.#fence = deps.fence;
  }

  /** Makes the child be as `intent` says. Fields that an earlier intent had and this one has not are taken away. */
  async apply(intent: KubeObject, call: ChildCall): Promise<ApplyResult> {
    assert(!("stringData" in intent), "Secrets are written by `data`: what the server turns round cannot be compared");
    const { owner, resource, store } = call;
    const wanted = this.#prepare(intent, call);
    const live = await this.#find(intent, call);
    // Apply with a version would make what is gone: a deleted Secret would be back with what it had.
    if (!live && call.resourceVersion !== undefined) return { kind: "Outdated" };
    if (live) {
      const conflict = describeConflict(live, owner, resource);
      if (conflict) return { kind: "FieldConflict", message: conflict };
      if (live.metadata.deletionTimestamp !== undefined) return { kind: "Terminating" };
    }
    const difference = live ? this.#difference(wanted, live) : "the object";
    if (live && difference === undefined) return { kind: "Unchanged", object: live, difference };
    requireFresh(this.#fence, `apply ${resource.kind} ${keyOf(intent)}`);
    const prepared = live && resource.plural === SECRETS.plural ? await this.#disinherit(intent, live, call) : call;
    if (!prepared) return { kind: "Outdated" };
    const applied = await this.#send(wanted, live, prepared);
    if (applied === undefined) return { kind: call.resourceVersion === undefined ? "Terminating" : "Outdated" };
    store.put(applied);
    return { kind: "Applied", object: applied, difference };
  }

  /**
   * Makes a child that has nothing yet but its labels, type and owner: what must never be made twice is put in by `apply`,
   * to the version that this gives. Takes nothing away from one that is there already: these fields are another manager's.
   */
  async reserve(intent: KubeObject, call: ChildCall): Promise<void> {
    const { resource, store } = call;
    requireFresh(this.#fence, `create ${resource.kind} ${keyOf(intent)}`);
    const { metadata, ...object } = this.#prepare(intent, call);
    const { annotations: _, ...named } = metadata;
    const fieldManager = `${this.#options.fieldManager}-reserve`;
    try {
      const options = { fieldManager, isForced: false, ...optionsOf(call) };
      store.put(await this.#client.apply(resource, { ...object, metadata: named }, options));
    } catch (error) {
      // There is one by now that has these fields otherwise: it is looked at next.
      if (statusOf(error) !== 409) throw error;
    }
  }

  /** Deletes a child, if it is still the one that was seen. False where it isn't there any more. */
  async remove(child: KubeObject, call: ChildCall): Promise<boolean> {
    const { owner, resource } = call;
    const { namespace, name = "", uid = "", resourceVersion } = child.metadata;
    assert(controllerUidOf(child) === owner.uid, "only what the owner controls is deleted");
    requireFresh(this.#fence, `delete ${resource.kind} ${keyOf(child)}`);
    const scope = namespace === undefined ? { name } : { namespace, name };
    const options = { uid, ...(resourceVersion === undefined ? {} : { resourceVersion }) };
    return this.#client.delete(resource, scope, { ...options, ...optionsOf(call) });
  }

  /**
   * Removes the inherited keys that a Secret should no longer have. A Secret is created with POST, and a later apply does not
   * remove the keys that it was created with. Returns the call for that apply, or undefined if the Secret has changed or gone.
   */
  async #disinherit(intent: KubeObject, live: KubeObject, call: ChildCall): Promise<ChildCall | undefined> {
    const patch = planInheritedPatch(live.metadata, intent.metadata, call.inherited ?? {});
    if (!Object.values({ ...patch }).some((entries) => Object.values(entries).includes(null))) return call;
    const { namespace = "", name = "", uid } = live.metadata;
    const body = {
      metadata: { ...patch, uid, resourceVersion: call.resourceVersion ?? live.metadata.resourceVersion },
    };
    try {
      const patched = await this.#client.merge(call.resource, { scope: { namespace, name }, body, ...optionsOf(call) });
      call.store.put(patched);
      return { ...call, resourceVersion: patched.metadata.resourceVersion };
    } catch (error) {
      if (statusOf(error) === 404 || isOtherUid(error)) return undefined;
      throw error;
    }
  }

  #prepare(intent: KubeObject, { owner, resource, blocksOwner = true, inherited }: ChildCall): KubeObject {
    const reference = { ...owner, controller: true, blockOwnerDeletion: blocksOwner };
    const object = {
      ...intent,
      apiVersion: apiVersionOf(resource),
      kind: resource.kind,
      metadata: { ...withInherited(intent.metadata, inherited), ownerReferences: [reference] },
    };
    const hash = createHash("sha256").update(canonicalJson(object)).digest("hex").slice(0, 32);
    const annotations = { ...object.metadata.annotations, [this.#options.hashAnnotation]: hash };
    return { ...object, metadata: { ...object.metadata, annotations } };
  }

  #difference(wanted: KubeObject, live: KubeObject): string | undefined {
    const name = this.#options.hashAnnotation;
    if (live.metadata.annotations?.[name] !== wanted.metadata.annotations?.[name]) return "the intent";
    return findDifference(wanted, live);
  }

  /** Where the cache does not know it, it is asked for: perhaps it is new, perhaps it lacks the label that is watched. */
  #find(intent: KubeObject, call: ChildCall): Promise<KubeObject | undefined> {
    const { namespace, name = "" } = intent.metadata;
    const { resource, store } = call;
    const scope = namespace === undefined ? { name } : { namespace, name };
    return this.#reader.read(scope, { resource, store, ...optionsOf(call) });
  }

  /** Undefined where the object that was seen is gone, or another one has its name by now. */
  async #send(wanted: KubeObject, live: KubeObject | undefined, call: ChildCall): Promise<KubeObject | undefined> {
    const uid = live?.metadata.uid;
    const { resourceVersion } = call;
    const seen = {
      ...(uid === undefined ? {} : { uid }),
      ...(resourceVersion === undefined ? {} : { resourceVersion }),
    };
    const object = { ...wanted, metadata: { ...wanted.metadata, ...seen } };
    try {
      const { fieldManager } = this.#options;
      if (live === undefined && call.resource.plural === SECRETS.plural) return await this.#create(object, call);
      return await this.#client.apply(call.resource, object, { fieldManager, isForced: true, ...optionsOf(call) });
    } catch (error) {
      if (uid !== undefined && isOtherUid(error)) return undefined;
      throw error;
    }
  }

  /** A Secret that must not be there yet. @throws ApiError, or OperatingError `Outdated` where another one was made meanwhile. */
  async #create(secret: KubeObject, call: ChildCall): Promise<KubeObject> {
    const { fieldManager } = this.#options;
    const options = { fieldManager, ...optionsOf(call) };
    try {
      return await this.#client.create(call.resource, secret, options);
    } catch (error) {
      // Who may write Secrets of certain names alone may not create any: a creation has no name that rights are asked by.
      if (statusOf(error) !== 403) throw error;
    }
    const { metadata, data, ...object } = secret as KubeObject & { readonly data?: unknown; readonly type?: string };
    // A certificate that is issued twice is as good as the first one, and its Secret cannot be empty.
    if (object.type === "kubernetes.io/tls") {
      return await this.#client.apply(call.resource, secret, { ...options, isForced: true });
    }
    const { annotations: _, ...named } = metadata;
    const reserve = { ...options, fieldManager: `${fieldManager}-reserve`, isForced: false };
    const reserved = await this.#client.apply(call.resource, { ...object, metadata: named }, reserve);
    if ((reserved as { readonly data?: unknown }).data !== undefined) {
      throw new OperatingError("Outdated", `Secret ${keyOf(secret)} was created by somebody else in the meantime`);
    }
    const { uid = "", resourceVersion = "" } = reserved.metadata;
    const filled = {
      ...object,
      ...(data === undefined ? {} : { data }),
      metadata: { ...metadata, uid, resourceVersion },
    };
    return await this.#client.apply(call.resource, filled, { ...options, isForced: true });
  }
}

function optionsOf({ signal, timeoutMs }: CallOptions): CallOptions {
  return { ...(signal === undefined ? {} : { signal }), ...(timeoutMs === undefined ? {} : { timeoutMs }) };
}

function describeConflict(live: KubeObject, owner: Owner, resource: Resource): string | undefined {
  const controller = live.metadata.ownerReferences?.find((reference) => reference.controller === true);
  if (controller?.uid === owner.uid) return undefined;
  const what = `${resource.kind} ${keyOf(live)}`;
  if (controller?.kind === owner.kind && controller.name === owner.name) {
    return `${what} belongs to an earlier ${owner.kind} ${owner.name} (${controller.uid}); waiting for Kubernetes to delete it`;
  }
  const who = controller ? `is controlled by ${controller.kind} ${controller.name}` : "was created by somebody else";
  return `${what} ${who}, not by ${owner.kind} ${owner.name} (${owner.uid}); the operator does not change it: delete or rename it`;
}
