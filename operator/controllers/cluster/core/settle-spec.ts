/** Computes the effective spec of a PikaCluster, which is the stored spec with all refused edits reverted. Pure. */

import { storedClusterSpec } from "../../../api/v1alpha1/cluster/stored-spec.ts";
import type { ClusterSpec, LiveCluster, RefusedPart } from "../../core/cluster-observation.ts";
import type { OperatorSettings } from "../../core/settings.ts";
import { failOnSchema, isOfNewerCrd } from "../../core/spec-fault.ts";
import type { Blocker } from "../../core/task.ts";
import { fallBack, partOf, type SpecFault } from "./spec-parts.ts";
import { findFieldFault } from "./validate-cluster.ts";

export interface SettledSpec {
  /** The PikaCluster, with the refused parts of its `spec` reset to their last accepted values. */
  readonly live: LiveCluster;
  /** The parsed spec. It can still be invalid if there was no accepted value to fall back to. */
  readonly spec: ClusterSpec;
  readonly refused: readonly RefusedPart[];
}

/**
 * Returns the spec that the operator acts on: the user's spec, with each invalid edit replaced by its last accepted value.
 * Returns a blocker if that yields no spec that can be parsed.
 */
export function settleSpec(
  live: LiveCluster,
  settings: OperatorSettings,
  refused: readonly RefusedPart[] = [],
): SettledSpec | Blocker {
  const parsed = storedClusterSpec.safeParse(live.spec);
  if (parsed.success) {
    const settled = { live, spec: parsed.data, refused };
    const fault = findFieldFault(settled, settings);
    return (fault && settleWithout(settled, fault, settings)) ?? settled;
  }
  const blocker = failOnSchema(parsed.error);
  // Refuse the whole spec if it comes from a newer CRD, because an unknown field can change the meaning of the known fields.
  if (isOfNewerCrd(parsed.error)) return blocker;
  const fault = { blocker, suspects: [partOf(parsed.error.issues[0]?.path ?? [])] };
  return settleWithout({ live, refused }, fault, settings) ?? blocker;
}

/** Returns the spec without the edit that caused `fault`, or undefined if no edit did. */
export function settleWithout(
  { live, refused }: Pick<SettledSpec, "live" | "refused">,
  fault: SpecFault,
  settings: OperatorSettings,
): SettledSpec | undefined {
  const fallback = fallBack(live, fault);
  const next = fallback && settleSpec(fallback.live, settings, [...refused, fallback.refused]);
  return next && "spec" in next ? next : undefined;
}
