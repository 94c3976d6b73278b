/**
 * Creates, updates and deletes the child objects of an owner, with server-side apply. An "intent" is a child's desired state.
 *
 * Invariants:
 * - An existing object is changed only if its controller reference has the owner's UID, or if `retention` claims it.
 * - A write is skipped if the live object already has the intent's hash and field values. So an idle operator writes nothing.
 * - A manual edit of one of the intent's fields is reverted.
 * - A deletion has the object's UID and resourceVersion as preconditions.
 * - The operator writes only while its leader election Lease is fresh.
 *
 * Creating a child has a race. We first ask the API server whether the object exists, and then apply it.
 * If someone else creates it in between, the apply overwrites their fields.
 * New Secrets avoid this race by using POST, so that our random value never replaces another operator's.
 */

import { assert } from "../../node/base/assert.ts";
import { sha256 } from "../../node/base/auth/mac.ts";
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

/** The object that owns the children. Each child gets a controller reference to it. */
export interface Owner {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
}

export type ApplyResult =
  | { readonly kind: "Unchanged" | "Applied"; readonly object: KubeObject; readonly difference: string | undefined }
  /** An object with this name already exists, and it does not have our owner as its controller in `ownerReferences`. */
  | { readonly kind: "FieldConflict"; readonly message: string }
  /** The existing child is being deleted. Retry when it is gone. */
  | { readonly kind: "Terminating" }
  /** The child has changed or was deleted since it was read. Read it again. */
  | { readonly kind: "Outdated" };

/** The settings of a child that can outlive its owner, so that the next owner of that name finds it. */
export interface Retention {
  /** Only `Delete` gives the child an owner reference. */
  readonly policy: "Retain" | "Delete";
  /** The label that marks an object without a controller as this child. It must have the value that the intent has. */
  readonly label: string;
}

export interface ChildCall extends CallOptions {
  readonly owner: Owner;
  readonly resource: Resource;
  /** The cache of the resource. A written object is put into it at once, so that the next read sees the write. */
  readonly store: ObjectStore<KubeObject>;
  /** If set, the child is written only if it still has this resourceVersion. */
  readonly resourceVersion?: string | undefined;
  /** `blockOwnerDeletion`: whether a foreground deletion of the owner waits for this child. Defaults to true. */
  readonly blocksOwner?: boolean;
  /** Set for a child that can outlive its owner. Create such a Secret with `reserve`, or a later `Retain` cannot release it. */
  readonly retention?: Retention | undefined;
  /** Extra labels and annotations for the child. If the desired object already has one of these keys, it keeps its own value. */
  readonly inherited?: Metadata | undefined;
}

export interface ChildWriterOptions {
  readonly fieldManager: string;
  /** The name of the annotation, `pika.io/intent-hash`, that holds a hash of the desired state that was last applied to a child. */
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

  /** Creates or updates the child to match `intent`. Fields that only an earlier intent had are removed. */
  async apply(intent: KubeObject, call: ChildCall): Promise<ApplyResult> {
    assert(!("stringData" in intent), "Secrets are written by `data`: what the server turns round cannot be compared");
    const { owner, resource, store } = call;
    const wanted = this.#prepare(intent, call);
    const live = await this.#find(intent, call);
    // The child was deleted since the caller read it, so do not apply.
    // Server-side apply would recreate it despite the resourceVersion, and a deleted Secret would return with its old data.
    if (!live && call.resourceVersion !== undefined) return { kind: "Outdated" };
    if (live) {
      const conflict = isRetained(live, intent, call) ? undefined : describeConflict(live, owner, resource);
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
   * Creates the child object without its data, with only its labels, type and owner.
   * An existing object loses no fields, because the request uses a separate field manager.
   *
   * Use this for data that must be generated only once, such as a random secret. Add the data afterwards with `apply`, passing
   * the empty object's resourceVersion. If two operators race, only one of those writes succeeds.
   */
  async reserve(intent: KubeObject, call: ChildCall): Promise<void> {
    const { resource, store } = call;
    requireFresh(this.#fence, `create ${resource.kind} ${keyOf(intent)}`);
    // Leave the owner reference to `apply`, which could not remove one that this field manager has set.
    const retention = call.retention && { ...call.retention, policy: "Retain" as const };
    const { metadata, ...object } = this.#prepare(intent, { ...call, retention });
    const { annotations: _, ...named } = metadata;
    const fieldManager = `${this.#options.fieldManager}-reserve`;
    try {
      const options = { fieldManager, isForced: false, ...optionsOf(call) };
      store.put(await this.#client.apply(resource, { ...object, metadata: named }, options));
    } catch (error) {
      // Ignore a 409. It means that the object already exists, with other values for these fields.
      // The caller reads the object next in any case.
      if (statusOf(error) !== 409) throw error;
    }
  }

  /** Deletes a child, provided that its UID and resourceVersion are unchanged. Returns false if it no longer exists. */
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
   * Removes labels and annotations from a Secret after they were removed from `spec.inheritedMetadata`.
   * It uses a merge patch, because Secrets are created with POST,
   * and server-side apply does not remove fields that were set that way.
   * Returns `call`, with the new resourceVersion if it patched the Secret.
   * Returns undefined if the Secret has been deleted or recreated.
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

  #prepare(intent: KubeObject, { owner, resource, blocksOwner = true, inherited, retention }: ChildCall): KubeObject {
    const reference = { ...owner, controller: true, blockOwnerDeletion: blocksOwner };
    const owned = retention?.policy === "Retain" ? {} : { ownerReferences: [reference] };
    const object = {
      ...intent,
      apiVersion: apiVersionOf(resource),
      kind: resource.kind,
      metadata: { ...withInherited(intent.metadata, inherited), ...owned },
    };
    const hash = sha256(canonicalJson(object)).slice(0, 32);
    const annotations = { ...object.metadata.annotations, [this.#options.hashAnnotation]: hash };
    return { ...object, metadata: { ...object.metadata, annotations } };
  }

  #difference(wanted: KubeObject, live: KubeObject): string | undefined {
    const name = this.#options.hashAnnotation;
    if (live.metadata.annotations?.[name] !== wanted.metadata.annotations?.[name]) return "the intent";
    return findDifference(wanted, live);
  }

  /**
   * Reads the child object's current state. If the cache lacks the object, it asks the API server.
   * The object may exist anyway: it may be very new, or lack the label that the cache selects by.
   */
  #find(intent: KubeObject, call: ChildCall): Promise<KubeObject | undefined> {
    const { namespace, name = "" } = intent.metadata;
    const { resource, store } = call;
    const scope = namespace === undefined ? { name } : { namespace, name };
    return this.#reader.read(scope, { resource, store, ...optionsOf(call) });
  }

  /** Writes `wanted`. Returns undefined if `live` has been deleted or replaced since it was read. */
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

  /**
   * Creates a Secret that must not exist yet. @throws ApiError,
   * or OperatingError `Outdated` if someone else created it meanwhile.
   */
  async #create(secret: KubeObject, call: ChildCall): Promise<KubeObject> {
    const { fieldManager } = this.#options;
    const options = { fieldManager, ...optionsOf(call) };
    try {
      return await this.#client.create(call.resource, secret, options);
    } catch (error) {
      // A role that is limited to certain Secret names cannot POST, because RBAC sees no name in that request.
      // On 403, fall back to apply.
      if (statusOf(error) !== 403) throw error;
    }
    const { metadata, data, ...object } = secret as KubeObject & { readonly data?: unknown; readonly type?: string };
    // Apply a TLS Secret in one step, because Kubernetes rejects an empty one.
    // This may overwrite a certificate that another operator process has just written, which is harmless: both are valid.
    // Every other Secret is created empty and then filled, so that another process's data is never overwritten.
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

/** Whether `live` is a child that has outlived an owner, or that has never had one. */
function isRetained(live: KubeObject, intent: KubeObject, { retention }: ChildCall): boolean {
  if (!retention || controllerUidOf(live) !== undefined) return false;
  const wanted = intent.metadata.labels?.[retention.label];
  assert(wanted !== undefined, "a retained child has the label that marks it");
  return live.metadata.labels?.[retention.label] === wanted;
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
