/**
 * Parses the spec of a PikaCluster as read from the API server. The spec may have been written for another release, so it need
 * not match this release's schema. Pure.
 */

import { z } from "zod";
import { parseJson } from "../../../../node/base/plain-data.ts";
import { clusterSpec, type PikaCluster } from "../pika-cluster.ts";
import { ANNOUNCE_FIELD, announceSpec } from "./announce.ts";

type Stored = { readonly service?: { readonly announce?: unknown } } | undefined;

interface StoredCluster {
  readonly metadata: { readonly generation?: number | undefined };
  readonly spec: unknown;
  readonly status?: { readonly observedGeneration?: number | undefined; readonly acceptedSpec?: string | undefined };
}

/**
 * Like `clusterSpec`, but an invalid `service.announce` does not make parsing fail.
 * Such specs exist, because releases up to 0.2.0 accepted any map there.
 * The invalid value is replaced by `{}`, and a later check reports the field.
 * If parsing failed, the operator could not even renew the cluster's certificates.
 */
export const storedClusterSpec = z.preprocess((spec) => {
  if (findStoredAnnounceFault(spec) === undefined) return spec;
  return { ...(spec as Stored), service: { ...(spec as Stored)?.service, announce: {} } };
}, clusterSpec);

export function findStoredAnnounceFault(spec: unknown): string | undefined {
  const announce = (spec as Stored)?.service?.announce;
  const [issue] = announce === undefined ? [] : (announceSpec.safeParse(announce).error?.issues ?? []);
  return issue && `${[ANNOUNCE_FIELD, ...issue.path].join(".")}: ${issue.message}; correct or remove this field`;
}

/** Parses `status.acceptedSpec`, without filling in defaults. Returns undefined if the field is absent or is not valid JSON. */
export function readAcceptedSpec({ status }: StoredCluster): unknown {
  return parseJson(status?.acceptedSpec ?? "");
}

/**
 * Returns the PikaCluster spec to use when reconciling the cluster's PikaTables and PikaBackups.
 * - Normally this is `status.acceptedSpec`, the last spec that the operator found valid.
 * - If the operator has not looked at the latest edit yet, it is `spec`.
 * Fields that do not match the schema are dropped, so that a mistake in a cluster's spec never blocks its tables.
 */
export function specInForce(cluster: StoredCluster | undefined): PikaCluster["spec"] | undefined {
  if (!cluster) return undefined;
  const isJudged = cluster.status?.observedGeneration === cluster.metadata.generation;
  let spec = (isJudged ? readAcceptedSpec(cluster) : undefined) ?? cluster.spec;
  for (;;) {
    const { data, error } = clusterSpec.safeParse(spec);
    const [issue] = error?.issues ?? [];
    if (!issue) return data;
    const path = [...issue.path, ...(issue.code === "unrecognized_keys" ? issue.keys.slice(0, 1) : [])];
    // Shorten `path` until it names a field that can be removed to get rid of the error.
    // If the error is inside a list, that is the whole list. If a required field is missing, it is the enclosing object.
    const isUnremovable = () => path.some((step) => typeof step !== "string") || valueAt(spec, path) === undefined;
    while (path.length > 0 && isUnremovable()) path.pop();
    if (path.length === 0) return undefined;
    spec = withValueAt(spec, path, undefined);
  }
}

type Fields = Readonly<Record<PropertyKey, unknown>> | undefined;

export function valueAt(spec: unknown, path: readonly PropertyKey[]): unknown {
  return path.reduce((value, step) => (value as Fields)?.[step], spec);
}

/** A copy of `spec` with `value` at the given path. An undefined `value` removes the field. */
export function withValueAt(spec: unknown, [step, ...rest]: readonly PropertyKey[], value: unknown): unknown {
  if (step === undefined) return value;
  const { [step]: before, ...others } = (spec as Fields) ?? {};
  const after = withValueAt(before, rest, value);
  return after === undefined ? others : { ...others, [step]: after };
}
