/** Decides when `spec.failover.replaceAfterSeconds` is sent to the managers. Pure. */

import type { ClusterObservation, ClusterSpec } from "../../core/cluster-observation.ts";
import { findConverting } from "../../pods/core/plan-engine.ts";

/**
 * Returns the spec to send to the managers. It omits `failover.replaceAfterSeconds` while nodes are down on purpose, for a
 * suspension or an engine conversion. The managers must not replace them as if they had failed.
 */
export function withholdReplacement(observation: ClusterObservation): ClusterSpec {
  const { spec } = observation;
  const { replaceAfterSeconds, ...failover } = spec.failover;
  if (replaceAfterSeconds === undefined) return spec;
  const isWithheld = spec.suspend || findConverting(observation).length > 0;
  return isWithheld ? { ...spec, failover } : spec;
}
