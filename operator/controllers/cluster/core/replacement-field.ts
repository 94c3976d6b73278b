/** Decides when `spec.failover.replaceAfterSeconds` is sent to the managers. Pure. */

import { REPLACEMENT_FIELD, REPLACEMENT_LEVEL } from "../../../../node/meta/api/replacement-api.ts";
import type { ClusterObservation, ClusterSpec } from "../../core/cluster-observation.ts";
import { type Blocker, waitForLevel } from "../../core/task.ts";
import { findConverting } from "../../pods/core/plan-engine.ts";

/**
 * Removes `replaceAfterSeconds` from the spec while the feature level is too low for it, and during planned long downtime (a
 * suspension or an engine conversion).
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
