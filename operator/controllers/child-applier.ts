/**
 * Applies planned children one after another. What the API server refuses is reported and does not stop the others; what it
 * could not answer is thrown, and the reconcile comes again. No StatefulSet is made or changed while a Secret or ConfigMap
 * is not as planned: its pods would start with what is somebody else's. And none is made whose owner is gone: Kubernetes
 * would collect it, but not the volumes that it had made for its pods by then.
 */

import { messageOf } from "../../node/base/errors.ts";
import { statusOf } from "../kube/api-error.ts";
import type { ChildWriter, Owner } from "../kube/child-writer.ts";
import { apiVersionOf, controllerUidOf, type KubeObject, keyOf, type Resource } from "../kube/core/api-object.ts";
import type { Metadata } from "../kube/core/inherited-keys.ts";
import { SECRETS } from "../kube/secret-reader.ts";
import { NODE_LABEL } from "../resources/child-names.ts";
import type { PlannedChild } from "../resources/cluster-blueprint.ts";
import {
  CONFIG_MAPS,
  DISRUPTION_BUDGETS,
  NETWORK_POLICIES,
  PIKA_CLUSTERS,
  SERVICES,
  STATEFUL_SETS,
} from "../resources/kinds.ts";
import { BY_CLUSTER, type NamespaceCaches } from "./caches.ts";
import { type Blocker, fail, retry } from "./core/task.ts";
import { forbiddenOf } from "./forbidden.ts";

export interface Applied {
  /** Objects that were written: `Secret namespace/name`. */
  readonly written: readonly string[];
  /** The first that could not be as planned. */
  readonly blocker: Blocker | undefined;
}

export const CONFLICT_RETRY_MS = 10_000;
/** That it is gone comes as an event. */
export const OWNER_GONE: Blocker = retry("Terminating", "the PikaCluster is being deleted or has been replaced");
/** What pods are started with. */
const GIVEN_TO_PODS: readonly Resource[] = [SECRETS, CONFIG_MAPS];

export function ownerOf(object: KubeObject, resource = PIKA_CLUSTERS): Owner {
  const { name = "", uid = "" } = object.metadata;
  return { apiVersion: apiVersionOf(resource), kind: resource.kind, name, uid };
}

export async function applyChildren(
  children: readonly PlannedChild[],
  call: {
    readonly writer: ChildWriter;
    readonly caches: NamespaceCaches;
    readonly owner: Owner;
    readonly inherited?: Metadata;
    /** Asks the API server. */
    readonly ownerExists: () => Promise<boolean>;
    readonly signal: AbortSignal;
  },
): Promise<Applied> {
  const { writer, caches, owner, inherited, ownerExists, signal } = call;
  const written: string[] = [];
  let blocker: Blocker | undefined;
  let isConfigStale = false;
  for (const { resource, object, resourceVersion } of children) {
    if (isConfigStale && resource === STATEFUL_SETS) continue;
    const store = caches.children.get(resource.plural);
    if (!store) throw new Error(`there is no cache of ${resource.plural}`);
    const what = `${resource.kind} ${keyOf(object)}`;
    const isNewSet = resource === STATEFUL_SETS && store.byKey(keyOf(object)) === undefined;
    if (isNewSet && !(await ownerExists())) return { written, blocker: OWNER_GONE };
    try {
      // One that is outdated is looked at again as soon as the cache has its change.
      const result = await writer.apply(object, { owner, resource, store, signal, resourceVersion, inherited });
      if (result.kind === "Applied") written.push(what);
      else if (result.kind === "FieldConflict") blocker ??= retry("FieldConflict", result.message, CONFLICT_RETRY_MS);
      else if (result.kind === "Terminating") blocker ??= retry("Terminating", `${what} is being deleted`);
      const isWritten = result.kind === "Applied" || result.kind === "Unchanged";
      isConfigStale ||= !isWritten && GIVEN_TO_PODS.includes(resource);
    } catch (error) {
      const refusal = refusalOf(error);
      if (!refusal) throw error;
      blocker ??= refusal;
    }
  }
  return { written, blocker };
}

/** Whether one of the children is not there, as far as the caches know. */
export function isAnyMissing(children: readonly PlannedChild[], caches: NamespaceCaches): boolean {
  return children.some(
    ({ resource, object }) => caches.children.get(resource.plural)?.byKey(keyOf(object)) === undefined,
  );
}

/** Kinds of which a cluster may have fewer than before; they hold nothing. */
const REMOVABLE = [NETWORK_POLICIES, DISRUPTION_BUDGETS, SERVICES];

/** Among Services, only those of single nodes come and go. */
function mayGo(resource: Resource, { metadata }: KubeObject): boolean {
  return resource !== SERVICES || metadata.labels?.[NODE_LABEL] !== undefined;
}

/** Removes what was planned once and is not any more: a policy that were left would go on to bar clients. */
export async function removeStrays(
  planned: readonly PlannedChild[],
  call: {
    readonly writer: ChildWriter;
    readonly caches: NamespaceCaches;
    readonly cluster: KubeObject;
    readonly signal: AbortSignal;
  },
): Promise<Blocker | undefined> {
  const { writer, caches, cluster, signal } = call;
  const owner = ownerOf(cluster);
  let blocker: Blocker | undefined;
  for (const resource of REMOVABLE) {
    const store = caches.children.get(resource.plural);
    const kept = new Set(planned.filter((child) => child.resource === resource).map(({ object }) => keyOf(object)));
    for (const child of store?.byIndex(BY_CLUSTER, keyOf(cluster)) ?? []) {
      const isOurs = controllerUidOf(child) === owner.uid && child.metadata.deletionTimestamp === undefined;
      if (!store || !isOurs || kept.has(keyOf(child)) || !mayGo(resource, child)) continue;
      try {
        await writer.remove(child, { owner, resource, store, signal });
      } catch (error) {
        // It changed meanwhile: that comes as an event.
        if (statusOf(error) === 409) continue;
        const refusal = refusalOf(error);
        if (!refusal) throw error;
        blocker ??= refusal;
      }
    }
  }
  return blocker;
}

export function refusalOf(error: unknown): Blocker | undefined {
  const status = statusOf(error);
  if (status === 400 || status === 422) return fail("InvalidSpec", messageOf(error));
  // Rights, quotas and policies.
  return forbiddenOf(error);
}
