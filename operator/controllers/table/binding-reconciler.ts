/**
 * Maintains the Secrets that a PikaTable and its users name as `connectionSecret`. A Secret that is no longer named is deleted.
 * - The PikaTable owns these Secrets, so they are deleted with it.
 * - A Secret that was orphaned by an earlier PikaTable of the same table is adopted.
 * - A Secret with another owner is never touched.
 * - An unchanged Secret is not written.
 * - While a login's password is unknown, its Secret is not created. An existing one keeps its password, and the rest stays current.
 */

import { OPTIONAL_KEYS } from "../../api/v1alpha1/table/binding.ts";
import { statusOf } from "../../kube/api-error.ts";
import type { ChildCall } from "../../kube/child-writer.ts";
import { controllerUidOf, objectKey } from "../../kube/core/api-object.ts";
import { SECRETS, type Secret } from "../../kube/secret-reader.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import { BY_CLUSTER } from "../caches.ts";
import { CONFLICT_RETRY_MS, refusalOf } from "../child-applier.ts";
import { inheritedByCluster } from "../cluster/core/retained-metadata.ts";
import { type Blocker, retry } from "../core/task.ts";
import { textsOf } from "../tls/certificate-reader.ts";
import {
  type Binding,
  isOrphanOf,
  listBindings,
  planBinding,
  servedCertificateOf,
  withKeptPassword,
} from "./core/plan-binding.ts";
import type { TablePlan } from "./core/plan-table.ts";
import type { TableObservation } from "./core/table-observation.ts";
import { type TableChildDeps, tableChildCall } from "./table-children.ts";

/** Applies the connection Secrets. Returns `plan` with the names of the Secrets that now exist, and with the first blocker. */
export async function ensureBindings(
  observation: TableObservation,
  plan: TablePlan,
  deps: TableChildDeps,
): Promise<TablePlan> {
  const reconciler = new BindingReconciler(observation, deps);
  const bindings = listBindings(observation, plan);
  const blocker = deps.runtime.isLeading ? await reconciler.ensure(bindings) : undefined;
  // A Secret that could not be deleted stays in the status, so that a later reconcile finds it again.
  const before = observation.live.status?.binding?.name;
  const wanted = bindings.find(({ user }) => user === undefined)?.name;
  const left = bindings.some(({ name }) => name === before) ? undefined : before;
  const binding = [wanted, left].find((name) => name !== undefined && reconciler.names.has(name));
  const userBindings = [...reconciler.names].filter((name) => name !== binding).toSorted();
  return { ...plan, binding, userBindings, blocker: plan.blocker ?? blocker };
}

/** Reads the CA of the certificate that nodes present to clients. `ca` is undefined without TLS. Throws the API client's errors. */
export async function readServedCa(
  observation: TableObservation,
  deps: TableChildDeps,
): Promise<{ readonly ca: string | undefined } | Blocker> {
  const { live } = observation;
  const name = servedCertificateOf(observation);
  if (name === undefined) return { ca: undefined };
  const scope = { namespace: live.metadata.namespace ?? "", name };
  const certificate = await deps.runtime.reader.read(scope, tableChildCall(live, SECRETS, deps));
  if (!certificate) return retry("Applying", `the Secret ${name} is being made`);
  return { ca: textsOf(certificate)["ca.crt"] ?? "" };
}

class BindingReconciler {
  /** The names of the connection Secrets that are known to exist for the table and its users. */
  readonly names: Set<string>;
  readonly #observation: TableObservation;
  readonly #deps: TableChildDeps;
  readonly #runtime: OperatorRuntime;
  readonly #namespace: string;
  readonly #call: ChildCall;

  constructor(observation: TableObservation, deps: TableChildDeps) {
    const { live } = observation;
    const { binding, userBindings = [] } = live.status ?? {};
    this.names = new Set([binding, ...userBindings].flatMap((each) => each?.name ?? []));
    this.#observation = observation;
    this.#deps = deps;
    this.#runtime = deps.runtime;
    this.#namespace = live.metadata.namespace ?? "";
    this.#call = tableChildCall(live, SECRETS, deps);
  }

  /**
   * Deletes unwanted Secrets and writes the wanted ones.
   * An error with one Secret does not stop the others, and the first error is returned.
   */
  async ensure(bindings: readonly Binding[]): Promise<Blocker | undefined> {
    const blockers: (Blocker | undefined)[] = [];
    for (const name of this.#listExisting().difference(new Set(bindings.map((binding) => binding.name)))) {
      blockers.push(await attempt("spec.connectionSecret", () => this.#remove(name)));
    }
    for (const binding of bindings) {
      const { fault, field, passwords } = binding;
      blockers.push(fault ?? (await attempt(field, () => (passwords ? this.#write(binding) : this.#refresh(binding)))));
    }
    return blockers.find((blocker) => blocker !== undefined);
  }

  /**
   * Lists the names of the existing connection Secrets, from both the status and the cache.
   * The status can lack a name if the operator crashed just after creating the Secret.
   */
  #listExisting(): Set<string> {
    const { store, owner } = this.#call;
    const cached = store.byIndex(BY_CLUSTER, objectKey(this.#namespace, this.#observation.spec.clusterRef.name));
    const own = cached.filter((secret) => controllerUidOf(secret) === owner.uid);
    return new Set([...this.names, ...own.map(({ metadata }) => metadata.name ?? "")]);
  }

  async #remove(name: string): Promise<undefined> {
    const secret = await this.#read(name);
    const isOwn = secret !== undefined && controllerUidOf(secret) === this.#call.owner.uid;
    if (isOwn && !secret.metadata.deletionTimestamp) await this.#runtime.children.remove(secret, this.#call);
    this.names.delete(name);
  }

  /** Updates an existing Secret around the password that it has, so that applications still get a new CA. */
  async #refresh(binding: Binding): Promise<Blocker | undefined> {
    const secret = this.names.has(binding.name) ? await this.#read(binding.name) : undefined;
    if (!secret || controllerUidOf(secret) !== this.#call.owner.uid) return undefined;
    const kept = withKeptPassword(binding, textsOf(secret));
    return kept && (await this.#write(kept, secret.metadata.resourceVersion));
  }

  /** @param resourceVersion if set, the Secret is written only if it still has this version. */
  async #write(binding: Binding, resourceVersion?: string): Promise<Blocker | undefined> {
    const { name, field, isSpreading } = binding;
    const served = await readServedCa(this.#observation, this.#deps);
    if (!("ca" in served)) return served;
    if (!this.names.has(name)) await this.#adopt(binding);
    const before = isSpreading ? await this.#read(name) : undefined;
    const facts = { ca: served.ca, before: before && textsOf(before) };
    const { object } = planBinding(this.#observation, binding, facts);
    const inherited = inheritedByCluster(this.#observation.cluster);
    const result = await this.#runtime.children.apply(object, { ...this.#call, inherited, resourceVersion });
    if (result.kind === "FieldConflict") {
      this.names.delete(name);
      return retry("FieldConflict", `${field}: ${result.message}`, CONFLICT_RETRY_MS);
    }
    if (!("object" in result)) return retry("Terminating", `${field}: Secret ${name} is being deleted`);
    this.names.add(name);
    const unwanted = OPTIONAL_KEYS.filter((key) => !Object.hasOwn(object.data as object, key));
    await this.#dropKeys(result.object, unwanted);
    return undefined;
  }

  /**
   * Makes this PikaTable the owner of its connection Secret, if an earlier PikaTable has left that Secret without an owner.
   * Only the cache is searched. Such a Secret still has the operator's labels, so it is cached.
   */
  async #adopt(binding: Binding): Promise<void> {
    const { store, owner } = this.#call;
    const secret = store.get(this.#namespace, binding.name) as Secret | undefined;
    if (!secret || !isOrphanOf({ ...secret, username: textsOf(secret).username }, this.#observation, binding)) return;
    const { uid, resourceVersion } = secret.metadata;
    const ownerReferences = [{ ...owner, controller: true, blockOwnerDeletion: false }];
    const scope = { namespace: this.#namespace, name: binding.name };
    const body = { metadata: { uid, resourceVersion, ownerReferences } };
    store.put(await this.#runtime.client.merge<Secret>(SECRETS, { ...this.#call, scope, body }));
  }

  /**
   * Removes `keys` from the Secret with a merge patch.
   * Omitting them from a server-side apply is not enough: it does not remove keys that the original create request wrote.
   */
  async #dropKeys({ metadata, data }: Secret, keys: readonly string[]): Promise<void> {
    if (keys.every((key) => data?.[key] === undefined)) return;
    const { name = "", uid, resourceVersion } = metadata;
    const body = { metadata: { uid, resourceVersion }, data: Object.fromEntries(keys.map((key) => [key, null])) };
    const call = { ...this.#call, scope: { namespace: this.#namespace, name }, body };
    this.#call.store.put(await this.#runtime.client.merge<Secret>(SECRETS, call));
  }

  #read(name: string): Promise<Secret | undefined> {
    return this.#runtime.reader.read({ namespace: this.#namespace, name }, this.#call);
  }
}

/** Calls `run`, and converts a refusal by the API server into a blocker. Other errors are thrown. */
async function attempt(field: string, run: () => Promise<Blocker | undefined>): Promise<Blocker | undefined> {
  try {
    return await run();
  } catch (error) {
    const refusal = statusOf(error) === 409 ? retry("Applying", "the Secret has just changed") : refusalOf(error);
    if (!refusal) throw error;
    return { ...refusal, message: `${field}: ${refusal.message}` };
  }
}
