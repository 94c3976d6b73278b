/** What a spec can ask for that this release does not do: said before anything is made. Pure. */

import type { z } from "zod";
import { FAILOVER_LEVEL, MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { failoverOf } from "./failover.ts";
import { describeHeldLevel, isKnownLevel } from "./held-level.ts";
import type { clusterSpec } from "./pika-cluster.ts";
import { clusterPlacementOf } from "./placement.ts";

export interface Unbuilt {
  /** Of the field, below `spec`. */
  readonly path: readonly string[];
  /** What this release does instead, and what to do. */
  readonly reason: string;
}

/** A field that this release does not know what to do with, its value where it is left out, and why. */
type Row = readonly [field: string, isAsked: boolean, reason: string];

export function findUnbuiltOfCluster(spec: z.infer<typeof clusterSpec>): Unbuilt[] {
  const { featureLevel, service } = spec;
  return asked([
    [
      "featureLevel",
      featureLevel !== "" && !isKnownLevel(featureLevel),
      `this release knows feature levels up to ${MAX_FEATURE_LEVEL}; leave it out, or hold one of them`,
    ],
    [
      "service.announce",
      service.announce !== undefined,
      "this release announces nodes by their own names; leave it out",
    ],
    ["placement", featureLevel === "1" && clusterPlacementOf(spec).placement !== undefined, LEVEL_IS_HELD],
    ["failover", featureLevel === "1" && failoverOf(spec).failover !== undefined, LEVEL_IS_HELD],
  ]);
}

export const LEVEL_IS_HELD = describeHeldLevel(FAILOVER_LEVEL, "1");

function asked(rows: readonly Row[]): Unbuilt[] {
  return rows.filter(([, isAsked]) => isAsked).map(([field, , reason]) => ({ path: field.split("."), reason }));
}
