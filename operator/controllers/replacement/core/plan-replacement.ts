/**
 * Plans the volume replacement (`storage.replaceWith`) for nodes and etcd together, and reports its progress. Pure.
 * The order is:
 * 1. A trial Job tests etcd's new StorageClass.
 * 2. The nodes' volumes are replaced. A spare node first tests their new StorageClass.
 * 3. etcd's volumes are replaced.
 *
 * So if one edit changes both classes, no volume is deleted until both have worked. Until then, the whole edit can be reverted.
 */

import { dropAbsent } from "../../../../node/base/plain-data.ts";
import { countOf, pluralize } from "../../../../node/base/text/count-of.ts";
import type { VolumeState, VolumesStatus } from "../../../api/v1alpha1/cluster/volume-changes.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { CREATED_FOR } from "../../../resources/child-names.ts";
import type { ChildIntent, ClusterBlueprint } from "../../../resources/cluster-blueprint.ts";
import { volumeTrialJob } from "../../../resources/volume-trial.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { makeCondition } from "../../core/conditions.ts";
import { COMPLETE, type TaskResult } from "../../core/task.ts";
import type { SparePlace } from "../../pods/core/plan-spread.ts";
import { hasOtherClass, historyOf, keyOfShape } from "../../volumes/core/replacement-request.ts";
import { volumesStatusOf, wasBound } from "../../volumes/core/unbound-claims.ts";
import { rolesOf, STORAGE_FIELDS } from "../../volumes/core/volume-roles.ts";
import { listPendingSets, saveSet } from "./claim-templates.ts";
import { decideNextStep, isDrainedForVolume, QUEUED } from "./next-step.ts";
import { planPlacements, type SetPlacement } from "./plan-placement.ts";
import { findRefusal, needsTrial } from "./preconditions.ts";
import { findSpare } from "./spare-node.ts";
import { type Decision, isUp, type ReplacementAction, type Survey, surveyVolumes, working } from "./survey.ts";

export interface ReplacementPlan {
  readonly result: TaskResult;
  /**
   * True if the volume replacement accounts for every node or etcd pod that is down, because it is adding or restarting that pod.
   * `Ready` then shows the replacement's progress instead of reporting missing nodes.
   */
  readonly explainsDownPods: boolean;
  readonly actions: readonly ReplacementAction[];
  readonly spare: SparePlace | undefined;
  /** Where the pods that get a new volume should run. This includes the pods of a lost machine. */
  readonly placements: readonly SetPlacement[];
  /** The Job that tests etcd's new StorageClass. Undefined if that Job should not exist now. */
  readonly trialJob: ChildIntent | undefined;
  /** The next `status.volumes`. */
  readonly status: VolumesStatus;
  readonly condition: Condition | undefined;
}

/**
 * Returns the next actions of the volume replacement, with the status and the condition that describe it.
 * @param isUpdating whether any pod of the cluster needs a restart. The replacement then lets the rolling update go first.
 */
export function planReplacement(
  observation: ClusterObservation,
  blueprint: ClusterBlueprint,
  isUpdating: boolean,
): ReplacementPlan {
  const surveys = rolesOf(observation).map((role) => surveyVolumes(observation, role));
  const active = surveys.filter(hasWork);
  const [nodes, etcd] = ["node", "etcd"].map((wanted) => active.find(({ role }) => role === wanted));
  const isUnproven = etcd !== undefined && needsTrial(etcd);
  const isJoint = (nodes?.isRequested && etcd?.isRequested) || active.some(({ record }) => record?.isJoint);
  const spare = nodes && findSpare(nodes);
  const status = volumesStatusOf(observation);
  const placements = planPlacements(observation, blueprint);
  const decisions: Decision[] = [];
  for (const survey of active) {
    const own =
      survey === nodes ? { spare, isQueued: isUnproven } : { spare: undefined, isQueued: nodes !== undefined };
    const decision = decideNextStep({ ...survey, ...own, isUpdating, placements, trialJob: volumeTrialJob(blueprint) });
    status[survey === nodes ? "nodes" : "etcd"] = describeRole(survey, decision, isJoint);
    if (decision) decisions.push(decision);
    // The spec may still name another class or size. That is judged only once the status has no replacement any more.
    else if (survey.record && !survey.isRequested) decisions.push(working("the request was withdrawn"));
  }
  const first = (decisions.find((decision) => decision !== QUEUED) ?? decisions[0])?.result;
  const replaced = first && countReplaced(isJoint ? surveys : active);
  const stage = replaced ? `${replaced} volumes are replaced` : "ending the replacement of volumes";
  const result = first && { ...first, message: `${stage}: ${first.message}` };
  const reason = result?.reason === "ReplacingVolumes" ? "ReplacingVolumes" : "VolumesNotReplaced";
  const isTrialDue = isUnproven && !findRefusal(etcd) && !observation.spec.suspend;
  return {
    result: result ?? COMPLETE,
    explainsDownPods: !isUpdating && surveys.every(areOthersUp),
    actions: decisions.flatMap(({ action }) => action ?? []),
    spare,
    placements,
    trialJob: isTrialDue ? volumeTrialJob(blueprint) : undefined,
    status: { ...status, ...dropAbsent({ replaced }) },
    condition: result ? makeCondition("ReplacingVolumes", true, { ...result, reason }) : reportStopped(surveys),
  };
}

/**
 * Whether a replacement of the role's volumes is in progress, or should start.
 * None starts if the role's claims were never bound, because unbound-claims.ts simply recreates those.
 */
function hasWork(survey: Survey): boolean {
  const { observation, role, record, isRequested, outdated, members } = survey;
  if (record !== undefined || members.some(isDrainedForVolume)) return true;
  return isRequested && wasBound(observation, role) && outdated.length + listPendingSets(survey).length > 0;
}

function areOthersUp({ members, current, role }: Survey): boolean {
  return members.every((member) => member.name === current?.name || isUp(member, role));
}

function describeRole(survey: Survey, decision: Decision | undefined, isJoint: boolean): VolumeState {
  const { observation, role, current, isRequested, target } = survey;
  const known = {
    wasBound: true,
    ...historyOf(observation, role),
    ...(current?.isDeleted ? { wasReplaced: true } : {}),
  };
  if (decision === undefined)
    return { ...known, ...dropAbsent(target), ...(isRequested ? { finishedFor: keyOfShape(target) } : {}) };
  const saved = listPendingSets(survey).map(saveSet);
  const record = dropAbsent({ ...survey.record, ...decision.record, savedSets: saved.length > 0 ? saved : undefined });
  const replacement = { ...record, ...(isJoint && { isJoint }), remaining: countRemaining(survey) };
  return { ...known, ...dropAbsent(survey.accepted), replacement };
}

function countRemaining({ outdated, current }: Survey): number {
  return outdated.filter(({ name }) => name !== current?.name).length + (current ? 1 : 0);
}

/**
 * Returns how many volumes are replaced out of the total, such as `2/6`, summed over the roles that have `replaceWith`.
 * Returns undefined if no role has it.
 */
function countReplaced(surveys: readonly Survey[]): string | undefined {
  const requested = surveys.filter(({ isRequested }) => isRequested);
  const total = requested.reduce((sum, { members }) => sum + members.length, 0);
  const remaining = requested.reduce((sum, survey) => sum + countRemaining(survey), 0);
  return total === 0 ? undefined : `${total - remaining}/${total}`;
}

/**
 * Returns the condition `ReplacingVolumes=False` if a replacement has ended, but some claims still lack the spec's StorageClass.
 * That happens, for example, when the user removes `replaceWith` halfway.
 */
function reportStopped(surveys: readonly Survey[]): Condition | undefined {
  for (const { role, members, target, isRequested } of surveys) {
    const left = members.filter(({ claim }) => claim && hasOtherClass(claim, target));
    if (left.length === 0 || !members.some(({ claim }) => claim?.metadata.annotations?.[CREATED_FOR])) continue;
    const field = `${STORAGE_FIELDS[role]}.replaceWith`;
    const remedy = isRequested ? `remove ${field} and add it again` : `repeat the class and size in ${field}`;
    const message = `${left.length} of ${countOf(members.length, `${role} volume`)} ${pluralize(left.length, "lacks", "lack")} StorageClass "${target.storageClassName}": to replace them, ${remedy}`;
    return makeCondition("ReplacingVolumes", false, { reason: "Stopped", message });
  }
  return undefined;
}
