/**
 * Kubernetes objects in their JSON form, and the functions that build all API paths.
 * Times are RFC 3339 strings, never Dates. Cached objects are shared, and must not be modified.
 */

import type { V1ObjectMeta } from "@kubernetes/client-node";

/** The JSON form of a type of `@kubernetes/client-node`: each Date becomes a string. */
export type Wire<T> = T extends Date
  ? string
  : T extends readonly (infer U)[]
    ? Wire<U>[]
    : T extends object
      ? { [K in keyof T]: Wire<T[K]> }
      : T;

export type ObjectMeta = Wire<V1ObjectMeta>;

export interface KubeObject {
  readonly apiVersion?: string;
  readonly kind?: string;
  readonly metadata: ObjectMeta;
}

/** A Kubernetes resource type, with the fields from which its API path is built. */
export interface Resource {
  /** Empty for the core group. */
  readonly group: string;
  readonly version: string;
  readonly plural: string;
  readonly kind: string;
  readonly isNamespaced: boolean;
}

export interface ResourceScope {
  /** Absent for all namespaces, or for a cluster-scoped resource. */
  readonly namespace?: string;
  readonly name?: string;
  readonly subresource?: "status" | "scale" | "eviction";
}

/** Builds an API path, such as `/apis/apps/v1/namespaces/ns/statefulsets/name/status`. */
export function pathOf(resource: Resource, scope: ResourceScope = {}): string {
  const root = resource.group === "" ? `/api/${resource.version}` : `/apis/${resource.group}/${resource.version}`;
  const namespace =
    resource.isNamespaced && scope.namespace ? `/namespaces/${encodeURIComponent(scope.namespace)}` : "";
  const name = scope.name === undefined ? "" : `/${encodeURIComponent(scope.name)}`;
  const subresource = scope.subresource === undefined ? "" : `/${scope.subresource}`;
  return `${root}${namespace}/${resource.plural}${name}${subresource}`;
}

/** The `apiVersion` of a resource's objects, such as `apps/v1`, or `v1` for the core group. */
export function apiVersionOf(resource: Resource): string {
  return resource.group === "" ? resource.version : `${resource.group}/${resource.version}`;
}

/** Returns the object's key in caches and queues: `namespace/name`, or `/name` for a cluster-scoped object. */
export function keyOf(object: KubeObject): string {
  return objectKey(object.metadata.namespace, object.metadata.name ?? "");
}

/** Returns the namespace part of a `namespace/name` key. */
export function namespaceOf(key: string): string {
  return key.slice(0, Math.max(0, key.indexOf("/")));
}

/** Returns `namespace/name`, the key of an object in caches and queues. */
export function objectKey(namespace: string | undefined, name: string): string {
  return `${namespace ?? ""}/${name}`;
}

/** The UID of the owner that controls the object, if one does. */
export function controllerUidOf(object: KubeObject): string | undefined {
  return object.metadata.ownerReferences?.find((reference) => reference.controller === true)?.uid;
}

/**
 * Whether resource version `a` is older than `b`. Versions are decimal integers that increase within a resource (KEP-5504).
 * Returns false if either is not a number.
 */
export function isOlderVersion(a: string | undefined, b: string | undefined): boolean {
  if (!a || !b || !/^\d+$/.test(a) || !/^\d+$/.test(b)) return false;
  return a.length === b.length ? a < b : a.length < b.length;
}

/**
 * This annotation is dropped from cached objects.
 * The operator never reads it, and it often makes up more than half of an object's size.
 */
const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";

/** A copy of the object without `managedFields` and kubectl's last-applied annotation, to save memory. */
export function trimObject<T extends KubeObject>(object: T): T {
  const { managedFields: _fields, ...metadata } = object.metadata;
  if (metadata.annotations?.[LAST_APPLIED] === undefined) return { ...object, metadata };
  const { [LAST_APPLIED]: _applied, ...annotations } = metadata.annotations;
  return { ...object, metadata: { ...metadata, annotations } };
}
