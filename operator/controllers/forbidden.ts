/**
 * What the operator may not read of a namespace, in words for a condition. Where rights are missing it decides nothing
 * that depends on them: a cache that may not be listed looks as if there were nothing.
 */

import { messageOf } from "../../node/base/errors.ts";
import { statusOf } from "../kube/api-error.ts";
import type { Resource } from "../kube/core/api-object.ts";
import type { ObjectStore } from "../kube/object-store.ts";
import { CLAIMS, PIKA_CLUSTERS, PODS, STATEFUL_SETS } from "../resources/kinds.ts";
import { type NamespaceCaches, storeOf } from "./caches.ts";
import { type Blocker, retry } from "./core/task.ts";

/** Rights are given by people. */
const FORBIDDEN_RETRY_MS = 10_000;

/** What a PikaCluster is decided from as a whole. Other children are asked for by their names. */
export function findForbidden(caches: NamespaceCaches): Blocker | undefined {
  const sets = storeOf(caches, STATEFUL_SETS);
  return (
    describeForbidden(PODS, caches.pods) ??
    describeForbidden(CLAIMS, caches.claims) ??
    describeForbidden(STATEFUL_SETS, sets)
  );
}

/** Whether PikaClusters may be seen: else one that is not here may exist. */
export function findForbiddenClusters(caches: NamespaceCaches): Blocker | undefined {
  return describeForbidden(PIKA_CLUSTERS, caches.clusters);
}

export function describeForbidden({ plural }: Resource, store: Pick<ObjectStore, "forbidden">): Blocker | undefined {
  if (store.forbidden === undefined) return undefined;
  const text = `the operator lacks permission to get, list and watch ${plural}: ${store.forbidden}`;
  return retry("Forbidden", text, FORBIDDEN_RETRY_MS);
}

/** What the API server refused for want of a right; undefined for other failures. */
export function forbiddenOf(error: unknown): Blocker | undefined {
  return statusOf(error) === 403 ? retry("Forbidden", messageOf(error), FORBIDDEN_RETRY_MS) : undefined;
}

/** Returns the blocker for a request that the API server has forbidden. @throws any other error. */
export function forbiddenOrThrow(error: unknown): Blocker {
  const forbidden = forbiddenOf(error);
  if (!forbidden) throw error;
  return forbidden;
}

/** Whether a role is to blame, and no quota, policy or StorageClass: those refuse with the same status. */
export function isRightMissing(error: unknown): boolean {
  return statusOf(error) === 403 && / cannot [a-z]+ resource "/.test(messageOf(error));
}
