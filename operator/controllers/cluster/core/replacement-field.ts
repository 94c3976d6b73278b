/** Decides when `spec.failover.replaceAfterSeconds` is sent to the managers. Pure. */

import { REPLACEMENT_FIELD, REPLACEMENT_LEVEL } from "../../../../node/meta/api/replacement-api.ts";
import type { ClusterObservation, ClusterSpec } from "../../core/cluster-observation.ts";
import { type Blocker, waitForLevel } from "../../core/task.ts";
import { findConverting } from "../../pods/core/plan-engine.ts";

/**
 * Returns the spec to send to the managers. It omits `failover.replaceAfterSeconds` in two cases:
 * - The feature level is too low for that field.
 * - Nodes are down on purpose, for a suspension or an engine conversion.
 *   The managers must not replace them as if they had failed.
 */
export function withholdReplacement(observation: ClusterObservation): ClusterSpec {
  const { spec } = observation;
  const { replaceAfterSeconds, ...failover } = spec.failover;
  if (replaceAfterSeconds === undefined) return spec;
  const isWithheld = isLevelTooLow(observation) || spec.suspend || findConverting(observation).length > 0;
  return isWithheld ? { ...spec, failover } : spec;
}

export function findReplacementWait(observation: ClusterObservation): Blocker | undefined {
  const isWaiting = observation.spec.failover.replaceAfterSeconds !== undefined && isLevelTooLow(observation);
  return isWaiting ? waitForLevel(`spec.${REPLACEMENT_FIELD}`, REPLACEMENT_LEVEL) : undefined;
}

function isLevelTooLow({ manager }: ClusterObservation): boolean {
  return manager.kind === "Leads" && manager.status.featureLevel < REPLACEMENT_LEVEL;
}
