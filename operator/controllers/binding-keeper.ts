/**
 * Keeps the Secret that a PikaTable names as `connectionSecret`, and removes one that it names no more. The PikaTable owns it,
 * so it goes with that. A Secret that is somebody else's is never touched, and at rest nothing is written.
 */

import { CA_KEYS } from "../api/v1alpha1/binding.ts";
import { inheritedMetadata } from "../api/v1alpha1/inherited-metadata.ts";
import { statusOf } from "../kube/api-error.ts";
import type { ChildCall } from "../kube/child-writer.ts";
import { controllerUidOf, objectKey } from "../kube/core/api-object.ts";
import { SECRETS, type Secret } from "../kube/secret-reader.ts";
import { inheritedOf } from "../resources/inherited-metadata.ts";
import { PIKA_TABLES } from "../resources/kinds.ts";
import type { OperatorRuntime } from "../runtime/operator-runtime.ts";
import { BY_CLUSTER, type NamespaceCaches } from "./caches.ts";
import { textsOf } from "./certificate-reader.ts";
import { CONFLICT_RETRY_MS, ownerOf, refusalOf } from "./child-applier.ts";
import { findBindingFault, planBinding, servedCertificateOf } from "./core/plan-binding.ts";
import type { TablePlan } from "./core/plan-table.ts";
import type { TableObservation } from "./core/table-observation.ts";
import { retry, type Unfinished } from "./core/task.ts";

interface BindingDeps {
  readonly runtime: OperatorRuntime;
  readonly caches: NamespaceCaches;
  readonly signal: AbortSignal;
}

/** The plan, with the name of the Secret that there is afterwards and with what stands in its way. */
export async function keepBinding(
  observation: TableObservation,
  plan: TablePlan,
  deps: BindingDeps,
): Promise<TablePlan> {
  const keeper = new BindingKeeper(observation, deps);
  let trouble: Unfinished | undefined;
  try {
    if (deps.runtime.isLeading) trouble = await keeper.keep(plan);
  } catch (error) {
    const refusal = statusOf(error) === 409 ? retry("Applying", "the Secret has just changed") : refusalOf(error);
    if (!refusal) throw error;
    trouble = { ...refusal, message: `spec.connectionSecret: ${refusal.message}` };
  }
  return { ...plan, binding: keeper.name, unfinished: plan.unfinished ?? trouble };
}

class BindingKeeper {
  /** Of the Secret that the table has, as far as is known. */
  name: string | undefined;
  readonly #observation: TableObservation;
  readonly #runtime: OperatorRuntime;
  readonly #namespace: string;
  readonly #call: ChildCall;

  constructor(observation: TableObservation, { runtime, caches, signal }: BindingDeps) {
    const { live } = observation;
    const store = caches.children.get(SECRETS.plural);
    if (!store) throw new Error("there is no cache of secrets");
    this.name = live.status?.binding?.name;
    this.#observation = observation;
    this.#runtime = runtime;
    this.#namespace = live.metadata.namespace ?? "";
    // To block its owner's deletion would need one more right, and nobody waits for this Secret to go.
    this.#call = { owner: ownerOf(live, PIKA_TABLES), resource: SECRETS, store, signal, blocksOwner: false };
  }

  async keep({ isSaid }: TablePlan): Promise<Unfinished | undefined> {
    await this.#removeOthers();
    if (!this.#observation.spec.connectionSecret) return undefined;
    // Applications get a password only once the managers have it.
    return findBindingFault(this.#observation) ?? (isSaid ? await this.#write() : undefined);
  }

  /** The status names the last one; the cache also has one whose maker died before it wrote the status. */
  async #removeOthers(): Promise<void> {
    const { connectionSecret, clusterRef } = this.#observation.spec;
    const { store, owner } = this.#call;
    const isRenamed = this.name !== undefined && this.name !== connectionSecret;
    const last = isRenamed ? await this.#read(this.name ?? "") : undefined;
    const cached = store.byIndex(BY_CLUSTER, objectKey(this.#namespace, clusterRef.name));
    for (const secret of new Set([...cached, ...(last ? [last] : [])])) {
      const { name, deletionTimestamp } = secret.metadata;
      if (controllerUidOf(secret) !== owner.uid || name === connectionSecret || deletionTimestamp) continue;
      await this.#runtime.children.remove(secret, this.#call);
    }
    if (isRenamed) this.name = undefined;
  }

  async #write(): Promise<Unfinished | undefined> {
    const served = servedCertificateOf(this.#observation);
    const certificate = served === undefined ? undefined : await this.#read(served);
    if (served !== undefined && !certificate) return retry("Applying", `the Secret ${served} is being made`);
    const { object } = planBinding(this.#observation, certificate && (textsOf(certificate)["ca.crt"] ?? ""));
    const { name = "" } = object.metadata;
    // A field that is wrong elsewhere in the cluster's spec must not take the labels away.
    const spec = this.#observation.cluster?.spec as { readonly inheritedMetadata?: unknown } | undefined;
    const inherited = inheritedOf({ inheritedMetadata: inheritedMetadata.safeParse(spec?.inheritedMetadata).data });
    const result = await this.#runtime.children.apply(object, { ...this.#call, inherited });
    if (result.kind === "FieldConflict") {
      this.name = undefined;
      return retry("FieldConflict", `spec.connectionSecret: ${result.message}`, CONFLICT_RETRY_MS);
    }
    if (!("object" in result)) return retry("Terminating", `spec.connectionSecret: Secret ${name} is being deleted`);
    this.name = name;
    if (!Object.hasOwn(object.data as object, "ca.crt")) await this.#dropAuthority(result.object);
    return undefined;
  }

  /** A Secret is created and not applied at first, and a later apply does not take away the keys that it was created with. */
  async #dropAuthority({ metadata, data }: Secret): Promise<void> {
    if (CA_KEYS.every((key) => data?.[key] === undefined)) return;
    const { name = "", uid, resourceVersion } = metadata;
    const body = { metadata: { uid, resourceVersion }, data: Object.fromEntries(CA_KEYS.map((key) => [key, null])) };
    const call = { ...this.#call, scope: { namespace: this.#namespace, name }, body };
    this.#call.store.put(await this.#runtime.client.merge<Secret>(SECRETS, call));
  }

  #read(name: string): Promise<Secret | undefined> {
    return this.#runtime.reader.read({ namespace: this.#namespace, name }, this.#call);
  }
}
