/**
 * Plans where a pod runs after its volume has been replaced, for `storage.replaceWith` or because its machine was lost. Pure.
 * The pods' anti-affinity alone does not keep them apart. The spare node of a replacement occupies the former machine,
 * so that rule no longer favours it. And the scheduler's other scores can outweigh a preference for an empty zone.
 *
 * A StatefulSet has one template for all its pods. So the template gets the pod's `Placement` for a while, and the StatefulSet
 * creates pods from that template only until this pod exists.
 * Invariants:
 * - A placement is chosen once, and then read from the template, because the former machine is forgotten with the old pod.
 * - A StatefulSet has one placement at a time, and none during a rolling update, whose new template must reach no pod early.
 */

import { dropAbsent } from "../../../../node/base/plain-data.ts";
import { REPLACEMENT_OWNER } from "../../../../node/meta/api/replacement-api.ts";
import type { ClusterBlueprint } from "../../../resources/cluster-blueprint.ts";
import { inputHash } from "../../../resources/pod-inputs.ts";
import { type Placement, readPlacement } from "../../../resources/pod-placement.ts";
import type { ClusterObservation, StatefulSet } from "../../core/cluster-observation.ts";
import { isReady, setsOf } from "../../pods/core/node-sets.ts";
import { isCurrent } from "../../pods/core/plan-update.ts";
import { isUnschedulable } from "../../volumes/core/lost-volumes.ts";
import { isClaimGone, rolesOf, storedStateOf, type VolumeRole } from "../../volumes/core/volume-roles.ts";
import { type Member, memberOf } from "./survey.ts";

export interface SetPlacement {
  /** The name of the StatefulSet. */
  readonly set: string;
  readonly placement: Placement;
  /**
   * - `announced`: the StatefulSet would not create the pod with the placement yet, so the old pod must not be evicted.
   * - `open`: it would, and the old pod may be evicted.
   * - `placed`: the new pod exists. The template stays until that pod is ready, or an update would restart it as left behind.
   */
  readonly stage: "announced" | "open" | "placed";
}

export function planPlacements(observation: ClusterObservation, blueprint: ClusterBlueprint): SetPlacement[] {
  if (observation.spec.suspend) return [];
  return rolesOf(observation).flatMap((role) => {
    const hash = inputHash(blueprint, role);
    return setsOf(observation, role).flatMap((set) => planSet(observation, set, { role, hash }) ?? []);
  });
}

/** Returns the stage of the pod's placement. A pod without a placement has nothing to wait for, and counts as `placed`. */
export function stageOf(placements: readonly SetPlacement[], pod: string | undefined): SetPlacement["stage"] {
  return placements.find(({ placement }) => placement.pod === pod)?.stage ?? "placed";
}

function planSet(
  observation: ClusterObservation,
  { metadata, spec, status }: StatefulSet,
  wanted: { readonly role: VolumeRole; readonly hash: string },
): SetPlacement | undefined {
  const { name: set = "" } = metadata;
  const members = Array.from({ length: spec?.replicas ?? 0 }, (_, index) =>
    memberOf(observation, `${set}-${index}`, ""),
  );
  if (members.some(({ pod }) => pod && !isCurrent(observation, pod, wanted))) return undefined;
  const stored = readPlacement(spec?.template.metadata?.annotations);
  const unfinished = members.find(
    ({ name, pod, claim }) => name === stored?.pod && (!pod || !isReady(pod) || isClaimGone(claim)),
  );
  const { current, spare } = storedStateOf(observation, wanted.role)?.replacement ?? {};
  const member =
    unfinished ?? members.find((one) => (one.name === current?.pod && isClaimGone(one.claim)) || isLost(one));
  if (member === undefined) return undefined;
  const placement = unfinished ? stored : choosePlacement(observation, member, { members, spare });
  if (placement === undefined) return undefined;
  const { name, pod, claim } = member;
  const isPlaced = readPlacement(pod?.metadata.annotations)?.pod === name && !pod?.metadata.deletionTimestamp;
  if (isPlaced && !isClaimGone(claim)) return { set, placement, stage: "placed" };
  const isOpen = spec?.updateStrategy?.type === "OnDelete" && status?.observedGeneration === metadata.generation;
  return { set, placement, stage: unfinished && isOpen ? "open" : "announced" };
}

/** Whether the managers are replacing the member's node, and its pod cannot be scheduled. Its claim may be deleted next. */
function isLost({ pod, node }: Member): boolean {
  return node?.drainedBy === REPLACEMENT_OWNER && pod !== undefined && isUnschedulable(pod);
}

/** Returns undefined if no machine is known, so that there is nothing to prefer. */
function choosePlacement(
  { machineZones }: ClusterObservation,
  { name, pod, node }: Member,
  { members, spare }: { readonly members: readonly Member[]; readonly spare: string | undefined },
): Placement | undefined {
  const others = members.filter((other) => other.name !== name && other.name !== spare);
  const machine = pod?.spec?.nodeName ?? node?.machine;
  const taken = others.flatMap((other) => other.pod?.spec?.nodeName ?? other.node?.machine ?? []).toSorted();
  if (machine === undefined && taken.length === 0) return undefined;
  const zone = machineZones?.[machine ?? ""] ?? node?.machineZone;
  return { pod: name, ...dropAbsent({ machine, zone, spare }), taken };
}
