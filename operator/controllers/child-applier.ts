/**
 * Applies planned children one after another. What the API server refuses is reported and does not stop the others; what it
 * could not answer is thrown, and the reconcile comes again. No StatefulSet is made or changed while a Secret or ConfigMap
 * is not as planned: its pods would start with what is somebody else's. And none is made whose owner is gone: Kubernetes
 * would collect it, but not the volumes that it had made for its pods by then.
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

export async function applyInOrder(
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
    const store = storeOf(caches, resource);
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

export function refusalOf(error: unknown): Blocker | undefined {
  const status = statusOf(error);
  if (status === 400 || status === 422) return fail("InvalidSpec", messageOf(error));
  // Rights, quotas and policies.
  return forbiddenOf(error);
}
