/** Gives test tables an explicit `leaders`. Most tests need a Spread table, so that every node has replicas and leads some slots. */

import type { Leaders } from "../../../operator/api/v1alpha1/table/leaders.ts";

/** Adds `leaders` to a PikaTable's spec that lacks it. A restore or a standby is left to follow its source. */
export function withNamedLeaders<Spec extends object>(spec: Spec, leaders: Leaders = "Spread"): Spec {
  const own: { leaders?: unknown; restore?: unknown; replicaOf?: unknown } = spec;
  return (own.leaders ?? own.restore ?? own.replicaOf) ? spec : { ...spec, leaders };
}
