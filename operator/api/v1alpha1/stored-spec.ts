/**
 * The spec of a PikaCluster as the API server has stored it. Releases up to 0.2.0 stored any map as `service.announce`.
 * One that does not fit today's schema must not stop the cluster's tables and certificates. It is read as an empty one,
 * which the operator refuses. Pure.
 */

import { z } from "zod";
import { ANNOUNCE_FIELD, announceSpec } from "./announce.ts";
import { clusterSpec } from "./pika-cluster.ts";

type Stored = { readonly service?: { readonly announce?: unknown } } | undefined;

export const storedClusterSpec = z.preprocess((spec) => {
  if (findStoredAnnounceFault(spec) === undefined) return spec;
  return { ...(spec as Stored), service: { ...(spec as Stored)?.service, announce: {} } };
}, clusterSpec);

export function findStoredAnnounceFault(spec: unknown): string | undefined {
  const announce = (spec as Stored)?.service?.announce;
  const [issue] = announce === undefined ? [] : (announceSpec.safeParse(announce).error?.issues ?? []);
  return issue && `${[ANNOUNCE_FIELD, ...issue.path].join(".")}: ${issue.message}; correct or remove this field`;
}
