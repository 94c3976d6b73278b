/** Finds the fields of a PikaCluster that need a higher feature level than its `spec.featureLevel` allows. Pure. */

import type { z } from "zod";
import { REPLACEMENT_LEVEL } from "../../../../node/meta/api/replacement-api.ts";
import { FAILOVER_LEVEL, MAX_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import type { clusterSpec } from "../pika-cluster.ts";
import { clusterPlacementOf } from "../table/placement.ts";
import { failoverOf } from "./failover.ts";
import { describeHeldLevel, findHeldBelow, isKnownLevel } from "./held-level.ts";

export interface LevelFault {
  /** The name of the faulty field of the PikaCluster's `spec`, such as `failover`. */
  readonly field: string;
  /** What is wrong, and what to do. */
  readonly reason: string;
}

export const LEVEL_IS_HELD = describeHeldLevel(FAILOVER_LEVEL, "1");

export function findLevelFaults(spec: z.infer<typeof clusterSpec>): LevelFault[] {
  const { featureLevel } = spec;
  if (featureLevel !== "" && !isKnownLevel(featureLevel)) {
    const reason = `this release knows feature levels up to ${MAX_FEATURE_LEVEL}; leave it out, or hold one of them`;
    return [{ field: "featureLevel", reason }];
  }
  const held = spec.failover.replaceAfterSeconds && findHeldBelow(REPLACEMENT_LEVEL, featureLevel);
  if (held) return [{ field: "failover", reason: `with replaceAfterSeconds ${held}` }];
  const fields = featureLevel === "1" ? Object.keys({ ...clusterPlacementOf(spec), ...failoverOf(spec) }) : [];
  return fields.map((field) => ({ field, reason: LEVEL_IS_HELD }));
}
