/**
 * Applies the planned child objects in order.
 * - If the API server refuses a child, the refusal is reported and the other children are still applied.
 * - If the API server does not answer, the error is thrown and the reconcile is retried.
 * - StatefulSets are not written while a Secret or ConfigMap differs from the plan.
 *   That object may belong to another owner, and pods would start with its data.
 * - No StatefulSet is created for a deleted owner.
 *   Kubernetes would garbage-collect the StatefulSet, but leave its volumes behind.
 */

import { messageOf } from "../../node/base/errors.ts";
import { statusOf } from "../kube/api-error.ts";
import type { ChildWriter, Owner } from "../kube/child-writer.ts";
import { apiVersionOf, type KubeObject, keyOf, type Resource } from "../kube/core/api-object.ts";
import type { Metadata } from "../kube/core/inherited-keys.ts";
import { SECRETS } from "../kube/secret-reader.ts";
import type { PlannedChild } from "../resources/cluster-blueprint.ts";
import { CONFIG_MAPS, PIKA_CLUSTERS, STATEFUL_SETS } from "../resources/kinds.ts";
import { type NamespaceCaches, storeOf } from "./caches.ts";
import { type Blocker, fail, retry } from "./core/task.ts";
import { forbiddenOf } from "./forbidden.ts";

export interface Applied {
  /** Objects that were written: `Secret namespace/name`. */
  readonly written: readonly string[];
  /** The error of the first child that could not be applied. */
  readonly blocker: Blocker | undefined;
}

export const CONFLICT_RETRY_MS = 10_000;
/** The result when the PikaCluster disappears during a reconcile. A watch event for its deletion follows. */
export const OWNER_GONE: Blocker = retry("Terminating", "the PikaCluster is being deleted or has been replaced");
/** The kinds of objects that pods read when they start. */
const GIVEN_TO_PODS: readonly Resource[] = [SECRETS, CONFIG_MAPS];

export function ownerOf(object: KubeObject, resource = PIKA_CLUSTERS): Owner {
  const { name = "", uid = "" } = object.metadata;
  return { apiVersion: apiVersionOf(resource), kind: resource.kind, name, uid };
}

export async function applyInOrder(
  children: readonly PlannedChild[],
  call: {
    readonly writer: ChildWriter;
    readonly caches: NamespaceCaches;
    readonly owner: Owner;
    readonly inherited?: Metadata;
    /** Asks the API server, not the cache, whether the owner still exists. */
    readonly ownerExists: () => Promise<boolean>;
    readonly signal: AbortSignal;
  },
): Promise<Applied> {
  const { writer, caches, owner, inherited, ownerExists, signal } = call;
  const written: string[] = [];
  let blocker: Blocker | undefined;
  let isConfigStale = false;
  for (const { resource, object, ...options } of children) {
    if (isConfigStale && resource === STATEFUL_SETS) continue;
    const store = storeOf(caches, resource);
    const what = `${resource.kind} ${keyOf(object)}`;
    const isNewSet = resource === STATEFUL_SETS && store.byKey(keyOf(object)) === undefined;
    if (isNewSet && !(await ownerExists())) return { written, blocker: OWNER_GONE };
    try {
      // If `resourceVersion` is outdated, `apply` writes nothing.
      // That needs no blocker, because the object's change triggers another reconcile.
      const result = await writer.apply(object, { owner, resource, store, signal, inherited, ...options });
      if (result.kind === "Applied") written.push(what);
      else if (result.kind === "FieldConflict") blocker ??= retry("FieldConflict", result.message, CONFLICT_RETRY_MS);
      else if (result.kind === "Terminating") blocker ??= retry("Terminating", `${what} is being deleted`);
      const isWritten = result.kind === "Applied" || result.kind === "Unchanged";
      isConfigStale ||= !isWritten && GIVEN_TO_PODS.includes(resource);
    } catch (error) {
      const refusal = refusalOf(error);
      if (!refusal) throw error;
      blocker ??= refusal;
      isConfigStale ||= GIVEN_TO_PODS.includes(resource);
    }
  }
  return { written, blocker };
}

export function refusalOf(error: unknown): Blocker | undefined {
  const status = statusOf(error);
  if (status === 400 || status === 422) return fail("InvalidSpec", messageOf(error));
  // RBAC, a resource quota or an admission policy may have forbidden the request.
  return forbiddenOf(error);
}
