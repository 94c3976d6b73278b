/**
 * Decides the next step in replacing the volumes of the nodes or of etcd (docs/decisions/0063-capacity-and-replacement.md#replacing-volumes). Pure.
 * Invariants:
 * - A claim is deleted only after its member has been stored in the PikaCluster's status.
 * - Only one member (a node, or an etcd server) is without its volume at a time.
 * - A claim that may hold data is deleted only while `replaceWith` is set and all members are up. A node must also be drained.
 *   A new claim whose pod cannot be scheduled holds no data, even if it is bound.
 * - Once a claim is deleted, its pod gets a new claim even if the user removes `replaceWith`.
 */

import { assert } from "../../../../node/base/assert.ts";
import { VOLUME_DRAIN_OWNER } from "../../../../node/meta/api/replacement-api.ts";
import { CLUSTER_ID, CREATED_FOR } from "../../../resources/child-names.ts";
import type { ChildIntent } from "../../../resources/cluster-blueprint.ts";
import { findBlockedSet } from "../../pods/core/diagnose-pods.ts";
import { findDrainBlocker } from "../../pods/core/plan-spread.ts";
import { isClaimGone, mayHoldData } from "../../volumes/core/volume-roles.ts";
import { planTemplates } from "./claim-templates.ts";
import { type SetPlacement, stageOf } from "./plan-placement.ts";
import { awaitTrial, findAlteredClaim, findRefusal, findWeakness } from "./preconditions.ts";
import { awaitSpare, awaitSpareEnd, planNewSpare, planSpareEnd, type Spare } from "./spare-node.ts";
import {
  blocked,
  type Decision,
  diagnoseMember,
  isCreatedFor,
  isDrained,
  isStranded,
  isUp,
  type Member,
  type Survey,
  working,
} from "./survey.ts";

export interface StepInput extends Survey {
  readonly spare: Spare | undefined;
  readonly trialJob: ChildIntent;
  readonly placements: readonly SetPlacement[];
  /** Whether any pod of the cluster needs a restart. */
  readonly isUpdating: boolean;
  /**
   * Whether this role must wait for the other role. Nodes wait until etcd's new StorageClass has passed its trial.
   * etcd waits until the nodes' volumes are replaced.
   */
  readonly isQueued: boolean;
}

export const QUEUED: Decision = working("waiting for the other volumes");

/**
 * Returns the next step of the volume replacement, or undefined when nothing is left to do.
 * Steps that finish or undo earlier work are tried first, so that they are not held up by new work that is blocked.
 */
export function decideNextStep(input: StepInput): Decision | undefined {
  const { live, spec, manager } = input.observation;
  if (spec.suspend) return working("waiting until the cluster is resumed");
  if (manager.kind === "Unavailable" || manager.cluster.clusterId !== live.status?.clusterID)
    return working("waiting until a manager leads");
  return (
    planEviction(input) ??
    planRecordEnd(input) ??
    planUndrain(input) ??
    planSpareEnd(input, input.spare) ??
    planTemplates(input, () => findTemplateBlocker(input)) ??
    planUnboundClaim(input) ??
    awaitNewVolume(input) ??
    awaitSpareEnd(input, input.spare) ??
    (input.role === "node" ? planNextNode(input) : planNextEtcdMember(input))
  );
}

export function isDrainedForVolume({ node }: Member): boolean {
  return node?.state === "draining" && node.drainedBy === VOLUME_DRAIN_OWNER;
}

function findStartBlocker(input: StepInput): Decision | undefined {
  const queued = input.isQueued && input.outdated.length > 0 ? QUEUED : undefined;
  return findRefusal(input) ?? awaitTrial(input, input.trialJob) ?? awaitUpdate(input) ?? queued;
}

/**
 * Returns the reason why no StatefulSet may be recreated with a new claim template now, or undefined.
 * Normally this waits for a rolling update, and for the replacement of the other role's volumes (nodes or etcd).
 * Both waits are skipped while a pod is Pending on a claim from an earlier template.
 * That pod cannot start until the template changes, and the update or the other replacement may be waiting for the pod.
 */
function findTemplateBlocker(input: StepInput): Decision | undefined {
  const isUrgent = input.members.some((member) => hasStaleClaim(input, member));
  return findStartBlocker(isUrgent ? { ...input, isUpdating: false, isQueued: false } : input);
}

function awaitUpdate({ isUpdating, observation }: StepInput): Decision | undefined {
  if (!isUpdating) return undefined;
  const message = "waiting for the rolling update";
  return observation.spec.update.paused ? blocked(`${message}: remove spec.update.paused`) : working(message);
}

function replacing({ name }: Member): ReturnType<typeof working> {
  return working(`${name} is getting its new volume`);
}

/**
 * Plans the eviction of the pod whose claim was deleted. The claim stays Terminating for as long as that pod exists.
 * The StatefulSet then creates the new claim together with the new pod.
 */
function planEviction(input: StepInput): Decision | undefined {
  const { role, current: member } = input;
  const pod = member?.pod;
  if (!member || !pod || !isClaimGone(member.claim) || pod.metadata.deletionTimestamp !== undefined) return undefined;
  // Make sure that the node is still drained before evicting its pod, because the eviction destroys the old volume.
  // A user may have cancelled the drain since the claim was deleted.
  const drain = role === "node" && (member.claim || pod.status?.phase !== "Pending") && planDrain(input, member);
  if (drain) return drain;
  if (stageOf(input.placements, member.name) === "announced") return replacing(member);
  return { ...replacing(member), action: { kind: "evictPod", role, member, pod } };
}

/**
 * Clears `record.current`, the status field that names the member whose volume is being replaced.
 * This is due once that member runs on its new volume, or once its old claim no longer has to be deleted.
 */
function planRecordEnd(input: StepInput): Decision | undefined {
  const { record, current, role } = input;
  if (record?.current === undefined) return undefined;
  const isOpen = current?.isDeleted
    ? isClaimGone(current.claim) || !isUp(current, role)
    : current && (isDue(input, current) || hasStaleClaim(input, current));
  return isOpen ? undefined : { ...working(`${record.current.pod} is done`), record: { current: undefined } };
}

function isDue({ role, outdated, spare }: StepInput, { name, zone }: Member): boolean {
  const hasCover = role === "etcd" || (spare?.isKept === true && spare.zone === zone);
  return hasCover && outdated.some((member) => member.name === name);
}

/**
 * Cancels a drain that the volume replacement started and no longer needs.
 * This is also needed after a successful replacement, because the new node inherits the drain from the node that it replaces.
 */
function planUndrain(input: StepInput): Decision | undefined {
  const member = input.members.find((one) => isDrainedForVolume(one) && !isDue(input, one));
  if (!member?.node || input.current) return undefined;
  // Keep the node drained if its claim is being deleted, because new replicas would be lost with the volume.
  // The status no longer names this member as being replaced, so record it again.
  if (isClaimGone(member.claim)) return recordMember(member);
  const step = { kind: "undrain", node: member.node, owner: VOLUME_DRAIN_OWNER } as const;
  return { ...working(`${member.name} takes replicas again`), action: { kind: "stepNode", step } };
}

/**
 * Whether the member's pod is Pending on an empty claim that was created from an earlier claim template.
 * Such a claim may never bind, for example if its StorageClass does not exist. Or it has bound where the pod cannot run.
 */
function hasStaleClaim({ observation, target, outdated, current }: StepInput, { name, claim, pod }: Member): boolean {
  if (!claim || isClaimGone(claim) || pod?.status?.phase !== "Pending") return false;
  if (mayHoldData(claim) && !(name === current?.name && isStranded(current))) return false;
  const { annotations } = claim.metadata;
  if (annotations?.[CLUSTER_ID] !== observation.live.status?.clusterID || isCreatedFor(claim, target)) return false;
  return annotations?.[CREATED_FOR] !== undefined || outdated.some((member) => member.name === name);
}

function planUnboundClaim(input: StepInput): Decision | undefined {
  const member = (input.current ? [input.current] : input.members).find((one) => hasStaleClaim(input, one));
  if (!member?.claim) return undefined;
  if (!mayHoldData(member.claim)) return planDeletion(input, member);
  // Leave the record as it is, because it is the evidence that this claim is new.
  return { ...replacing(member), action: { kind: "deleteUnusedClaim", role: input.role, member, claim: member.claim } };
}

function awaitNewVolume({ observation, role, current }: StepInput): Decision | undefined {
  if (!current?.isDeleted) return undefined;
  // While the old claim is terminating, the pod is missing only because the StatefulSet waits for that claim.
  const isEnding = current.claim?.metadata.deletionTimestamp !== undefined;
  const why = isEnding ? findBlockedSet(observation, role) : diagnoseMember(observation, role, current);
  return why ? working(`${replacing(current).result.message}: ${why.message}`) : replacing(current);
}

/**
 * Chooses the member whose volume is replaced next. A member whose replacement has already begun comes first.
 * Next comes a member whose claim a user has deleted manually.
 */
function chooseMember(input: StepInput): Member | undefined {
  const due = input.outdated.filter((member) => isDue(input, member));
  return input.current ?? due.find(isDrainedForVolume) ?? due.find(({ claim }) => isClaimGone(claim)) ?? due[0];
}

function planNextNode(input: StepInput): Decision | undefined {
  const { outdated, spare } = input;
  if (outdated[0] === undefined) return undefined;
  const member = chooseMember(input);
  if (!spare || !member) return findStartBlocker(input) ?? findWeakness(input) ?? planNewSpare(input, outdated[0].zone);
  const findRisk = () => awaitSpare(input, spare) ?? findAlteredClaim(input, spare) ?? findWeakness(input);
  const beforeDrain = member.node?.state === "draining" ? undefined : (findStartBlocker(input) ?? findRisk());
  return beforeDrain ?? planDrain(input, member) ?? awaitUpdate(input) ?? findRisk() ?? planDeletion(input, member);
}

function planNextEtcdMember(input: StepInput): Decision | undefined {
  const member = chooseMember(input);
  if (member === undefined) return undefined;
  const blocker = findStartBlocker(input) ?? findAlteredClaim(input, undefined) ?? findWeakness(input);
  return blocker ?? planDeletion(input, member);
}

/** Starts the drain of the member's node, or reports the drain's progress or blocker. Returns undefined once the node is drained. */
function planDrain({ observation }: StepInput, { name, node }: Member): Decision | undefined {
  if (node === undefined) return working(`waiting until ${name} is ready`);
  if (isDrained(node)) return undefined;
  const progress = working(`moving the replicas off ${name}`);
  if (node.state === "active")
    return { ...progress, action: { kind: "stepNode", step: { kind: "drain", node, owner: VOLUME_DRAIN_OWNER } } };
  const why = findDrainBlocker(observation, node);
  return why === undefined ? progress : blocked(`${name} cannot be drained: ${why}`);
}

function recordMember(member: Member): Decision {
  const current = { pod: member.name, claimUID: member.claim?.metadata.uid ?? "" };
  return { ...replacing(member), record: { current } };
}

function planDeletion({ role, record, isRequested }: StepInput, member: Member): Decision {
  const { claim, node } = member;
  if (!claim || !record?.current || record.current.claimUID !== claim.metadata.uid) return recordMember(member);
  const isDispensable = !mayHoldData(claim) || (isRequested && (role === "etcd" || isDrained(node)));
  assert(isDispensable, "a volume is replaced only on request, and after its node was drained");
  return { ...replacing(member), action: { kind: "deleteClaim", role, member, claim } };
}
