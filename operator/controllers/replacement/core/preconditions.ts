/** The checks that must pass before a volume replacement deletes a StatefulSet, drains a node or deletes a claim. Pure. */

import { formatSize, parseSize } from "../../../../node/base/text/sizes.ts";
import { WATERMARK_SHARE } from "../../../../node/meta/reports/disk-report.ts";
import { controllerUidOf } from "../../../kube/core/api-object.ts";
import { CLUSTER_ID, CLUSTER_LABEL, COMPONENT_LABEL, INPUT_HASH } from "../../../resources/child-names.ts";
import type { ChildIntent } from "../../../resources/cluster-blueprint.ts";
import { toBytes } from "../../../resources/stateful-sets.ts";
import { weakSlots } from "../../core/cluster-observation.ts";
import { fail, retry } from "../../core/task.ts";
import { diagnosePod, isAwaitingClass, UNBOUND_CLAIM } from "../../pods/core/diagnose-pods.ts";
import { mayLoseNode } from "../../pods/core/node-budget.ts";
import { claimNameOf } from "../../pods/core/node-places.ts";
import { NEED_SHARE } from "../../volumes/core/disk-need.ts";
import { lastGrowthOf } from "../../volumes/core/growth-marks.ts";
import { hasOtherClass, isToBeReplaced, keyOfShape } from "../../volumes/core/replacement-request.ts";
import { mayHoldData, requestedBytes, STORAGE_FIELDS } from "../../volumes/core/volume-roles.ts";
import { blocked, type Decision, isCreatedFor, isUp, type Member, type Survey, working } from "./survey.ts";

const MIB = 1024 ** 2;
/** The minimum of a node's default disk watermark. On a large, full volume, the default is `WATERMARK_SHARE` of the volume's size. */
const LEAST_WATERMARK_BYTES = 512 * MIB;

/**
 * Returns the reason why `replaceWith` cannot be carried out, such as data that do not fit the new size, or undefined.
 * The checks for etcd repeat validation rules of the CRD, because the installed CRD may be too old to have them.
 */
export function findRefusal(survey: Survey): Decision | undefined {
  const { role, members, outdated, target, accepted } = survey;
  if (outdated.length === 0) return undefined;
  if (role === "node") return findMisfit(survey);
  const field = `${STORAGE_FIELDS[role]}.replaceWith`;
  const refuse = (why: string): Decision => ({ result: fail("Immutable", `${field}: ${why}: revert the edit`) });
  if (members.length === 1) return refuse("a single etcd member has the only copy of the metadata");
  return toBytes(target.size) < toBytes(accepted.size) ? refuse("etcd's volumes cannot shrink") : undefined;
}

/**
 * Blocks a shrink of the nodes' volumes if the fullest node's data would not fit into the new size.
 * The data must fit with enough headroom that disk-need.ts does not ask for more space right away.
 */
function findMisfit({ observation, outdated, target }: Survey): Decision | undefined {
  const sizeBytes = toBytes(target.size);
  const shrinking = outdated.filter(({ claim }) => claim && mayHoldData(claim) && requestedBytes(claim) > sizeBytes);
  if (shrinking.length === 0) return undefined;
  const silent = shrinking.find(({ node }) => !node?.isAlive || !node.load);
  if (silent) return working(`waiting for ${silent.name} to report the size of its data`);
  const usableBytes = Math.max(...shrinking.map(({ node }) => node?.load?.diskBytes ?? 0)) / NEED_SHARE;
  const watermarkBytes =
    parseSize(String(observation.spec.nodes.config.diskWatermarkBytes ?? 0)) ||
    Math.max(LEAST_WATERMARK_BYTES, (usableBytes * WATERMARK_SHARE) / (1 - WATERMARK_SHARE));
  const neededBytes = usableBytes + watermarkBytes;
  if (neededBytes <= sizeBytes) return undefined;
  // Round the suggested size up coarsely, so that the status message does not change whenever the data grow a little.
  const unit = Math.max(MIB, 2 ** (Math.floor(Math.log2(neededBytes)) - 3));
  const enough = formatSize(Math.ceil(neededBytes / unit) * unit);
  const remedy = `set size and replaceWith.size in ${STORAGE_FIELDS.node} to ${enough} or more, add nodes, or revert the edit`;
  return blocked(`the data of the fullest node do not fit into ${target.size}: ${remedy}`);
}

export function needsTrial({ role, outdated, record, target }: Survey): boolean {
  return role === "etcd" && outdated.length > 0 && record?.provenFor !== keyOfShape(target);
}

/**
 * Blocks the replacement of etcd's volumes until the trial Job's pod has started.
 * That proves that the new StorageClass works, because the pod cannot start before its volume is mounted.
 */
export function awaitTrial(survey: Survey, wanted: ChildIntent): Decision | undefined {
  if (!needsTrial(survey)) return undefined;
  const { observation, target } = survey;
  const { job, pods = [] } = observation.volumeTrial ?? {};
  const message = `the Job ${wanted.metadata.name} has not mounted a trial volume of StorageClass "${target.storageClassName}" yet`;
  if (!job || job.metadata.annotations?.[INPUT_HASH] !== wanted.metadata.annotations?.[INPUT_HASH])
    return working(message);
  const own = pods.filter((pod) => controllerUidOf(pod) === job.metadata.uid);
  if (job.status?.succeeded || own.some(({ status }) => status?.phase === "Running" || status?.phase === "Succeeded"))
    return { ...working("the trial volume works"), record: { provenFor: keyOfShape(target) } };
  // Every trial pod is unschedulable at first, because Kubernetes creates its claim after the pod.
  const overdue = own.filter((pod) => !isAwaitingClass(pod, observation.nowMs));
  const why = overdue.map(diagnosePod).find((diagnosis) => diagnosis !== undefined);
  if (why === undefined) return working(`${message} (kubectl describe job ${wanted.metadata.name})`);
  if (!UNBOUND_CLAIM.test(why.message)) return { result: retry(why.reason, `${message}: ${why.message}`) };
  const cause = "the class does not exist, or has not provisioned the volume (kubectl get storageclass)";
  return { result: retry("WaitingForVolumes", `${message}: ${cause}`) };
}

/**
 * Blocks the replacement if a newly created claim lacks the requested StorageClass or size,
 * as when an admission policy changed it.
 * Otherwise that claim would be replaced again and again.
 */
export function findAlteredClaim(survey: Survey, spare: Member | undefined): Decision | undefined {
  const { observation, outdated, target } = survey;
  const isSpareAltered = spare?.claim && isToBeReplaced(observation, spare.claim) && !lastGrowthOf(spare.claim);
  const altered = isSpareAltered
    ? spare
    : outdated.find(({ claim }) => claim && isCreatedFor(claim, target) && hasOtherClass(claim, target));
  const remedy = "exempt it from the admission policy that changes claims, and request the replacement again";
  return altered && blocked(`the new claim ${claimNameOf(altered.name)} lacks the requested class or size: ${remedy}`);
}

/**
 * Returns the reason why no node or etcd member may give up its volume now, such as another member that is down.
 * Returns undefined if the cluster is healthy enough.
 */
export function findWeakness({ observation, role, members }: Survey): Decision | undefined {
  const { live, manager } = observation;
  const down = members.find((member) => !isUp(member, role));
  if (down) return working(`waiting until ${down.name} is ready`);
  const foreign = members.find(({ claim }) => claim?.metadata.annotations?.[CLUSTER_ID] !== live.status?.clusterID);
  if (foreign) {
    const marks = `the labels ${CLUSTER_LABEL}=${live.metadata.name} and ${COMPONENT_LABEL}=${role}, and the annotation ${CLUSTER_ID}=${live.status?.clusterID}`;
    return blocked(`the claim ${claimNameOf(foreign.name)} is not marked as this cluster's: give it ${marks}`);
  }
  if (manager.kind === "Unavailable" || manager.status.storeFault !== undefined)
    return working("waiting until the managers can write to etcd");
  const isSound = role === "etcd" || (mayLoseNode(observation) && weakSlots(manager.status.slots).leaderless === 0);
  return isSound ? undefined : working("waiting until all replicas are in sync, and all nodes reach each other");
}
