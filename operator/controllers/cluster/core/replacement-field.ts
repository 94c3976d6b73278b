/** Decides which `spec.failover.replaceAfterSeconds` is in effect, and is sent to the managers. Pure. */

import { hasTransition } from "../../../../node/base/transitions.ts";
import { resolveReplaceAfterSeconds } from "../../../../node/meta/api/replacement-api.ts";
import { failoverOf } from "../../../api/v1alpha1/cluster/failover.ts";
import type { ClusterObservation, ClusterSpec } from "../../core/cluster-observation.ts";
import { findConverting } from "../../pods/core/plan-engine.ts";

/**
 * Returns the spec to send to the managers. It turns replacement off while nodes are down on purpose, for a suspension or an
 * engine conversion. The managers must not replace them as if they had failed.
 */
export function withholdReplacement(observation: ClusterObservation): ClusterSpec {
  const { spec } = observation;
  const { replaceAfterSeconds, ...failover } = spec.failover;
  if (replaceAfterSeconds !== 0 && !spec.suspend && findConverting(observation).length === 0) return spec;
  // Without the default, omitting the field is enough. Managers of 0.7.0 would not store more, and be sent the spec for ever.
  const hasDefault = hasTransition({ featureLevel: levelOf(observation) }, "replacementByDefault");
  return { ...spec, failover: hasDefault ? { ...failover, replaceAfterSeconds: 0 } : failover };
}

/** Returns how long a member may be down before it is replaced. Undefined if automatic replacement is off. */
export function findReplaceAfterSeconds(observation: ClusterObservation): number | undefined {
  return resolveReplaceAfterSeconds(failoverOf(observation.spec).failover ?? {}, levelOf(observation));
}

function levelOf({ live, manager }: ClusterObservation): number {
  return manager.kind === "Leads" ? manager.status.featureLevel : Number(live.status?.featureLevel ?? 0);
}
