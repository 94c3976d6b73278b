/**
 * Turns missing RBAC permissions into blockers, which the status reports.
 * If the operator is forbidden to list a kind, that kind's cache looks empty. No decision may then be based on that cache.
 */

import { messageOf } from "../../node/base/errors.ts";
import { statusOf } from "../kube/api-error.ts";
import type { Resource } from "../kube/core/api-object.ts";
import type { ObjectStore } from "../kube/object-store.ts";
import { CLAIMS, PIKA_CLUSTERS, PODS, STATEFUL_SETS } from "../resources/kinds.ts";
import { type NamespaceCaches, storeOf } from "./caches.ts";
import { type Blocker, retry } from "./core/task.ts";

/** The retry interval after a 403. It is long because someone has to grant the permission. */
const FORBIDDEN_RETRY_MS = 10_000;

/**
 * Returns a blocker if the operator may not list pods, claims or StatefulSets.
 * Other kinds are not checked, because a reconcile can read those children by name.
 */
export function findForbidden(caches: NamespaceCaches): Blocker | undefined {
  const sets = storeOf(caches, STATEFUL_SETS);
  return (
    describeForbidden(PODS, caches.pods) ??
    describeForbidden(CLAIMS, caches.claims) ??
    describeForbidden(STATEFUL_SETS, sets)
  );
}

/**
 * Returns a blocker if RBAC forbids the operator to list PikaClusters.
 * Callers must then not conclude that a cluster is deleted just because it is missing from the cache.
 */
export function findForbiddenClusters(caches: NamespaceCaches): Blocker | undefined {
  return describeForbidden(PIKA_CLUSTERS, caches.clusters);
}

export function describeForbidden({ plural }: Resource, store: Pick<ObjectStore, "forbidden">): Blocker | undefined {
  if (store.forbidden === undefined) return undefined;
  const text = `the operator lacks permission to get, list and watch ${plural}: ${store.forbidden}`;
  return retry("Forbidden", text, FORBIDDEN_RETRY_MS);
}

/** Converts a 403 from the API server into a blocker. Returns undefined for any other error. */
export function forbiddenOf(error: unknown): Blocker | undefined {
  return statusOf(error) === 403 ? retry("Forbidden", messageOf(error), FORBIDDEN_RETRY_MS) : undefined;
}

/** Returns the blocker for a request that the API server has forbidden. @throws any other error. */
export function forbiddenOrThrow(error: unknown): Blocker {
  const forbidden = forbiddenOf(error);
  if (!forbidden) throw error;
  return forbidden;
}

/** Whether a 403 comes from RBAC, rather than from a quota, an admission policy or a StorageClass. */
export function isRightMissing(error: unknown): boolean {
  return statusOf(error) === 403 && / cannot [a-z]+ resource "/.test(messageOf(error));
}
