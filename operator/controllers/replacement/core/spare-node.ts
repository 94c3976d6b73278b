/**
 * Plans the spare node: a temporary extra node that takes over replicas while another node's volume is replaced. Pure.
 * - The spare gets a claim of the new kind. Once it has joined, such claims are known to work.
 * - There is one spare at a time, an extra pod in the StatefulSet of the zone whose volumes are being replaced.
 * - plan-spread.ts adds the spare, and later removes it like any surplus node.
 * - The node count that is sent to the managers excludes the spare, so they move no replicas onto it before the first drain.
 */

import { CLUSTER_ID, CREATED_FOR } from "../../../resources/child-names.ts";
import { retry } from "../../core/task.ts";
import { placeOf, podNameOf } from "../../pods/core/node-places.ts";
import {
  currentSpread,
  findDrainBlocker,
  growWithoutSpare,
  isSteady,
  type SparePlace,
} from "../../pods/core/plan-spread.ts";
import { hasPlace } from "../../volumes/core/plan-claims.ts";
import { isClaimGone } from "../../volumes/core/volume-roles.ts";
import {
  blocked,
  type Decision,
  diagnoseMember,
  isCreatedFor,
  isUp,
  type Member,
  memberOf,
  type Survey,
  working,
} from "./survey.ts";

export type Spare = Member & SparePlace;

/**
 * Returns the temporary spare node that the status names, if any. `isKept` is false once the spare should be removed.
 * An edit of the node count or the zones also makes `isKept` false. The replacement continues after that edit is applied.
 */
export function findSpare({ observation, record, outdated, current, target }: Survey): Spare | undefined {
  const place = placeOf(observation, record?.spare ?? "");
  if (place === undefined) return undefined;
  const { zone, ordinal } = place;
  const member = memberOf(observation, podNameOf(observation, place), zone);
  const spread = currentSpread(observation);
  const isLast = [ordinal, ordinal + 1].includes(spread.get(zone) ?? 0);
  const { claim } = member;
  const isUsable = claim === undefined || (!isClaimGone(claim) && isCreatedFor(claim, target));
  const isNeeded = current?.isDeleted === true || (isUsable && outdated.some((one) => one.zone === zone));
  const isKept = isNeeded && isLast && isSteady(observation, new Map(spread).set(zone, ordinal));
  return { ...member, ordinal, isKept };
}

export function planNewSpare({ observation }: Survey, zone: string): Decision {
  const spread = currentSpread(observation);
  const place = { zone, ordinal: spread.get(zone) ?? 0 };
  const { name, claim, pod, node } = memberOf(observation, podNameOf(observation, place), zone);
  if (!isSteady(observation, spread) || pod || node) return working("waiting until nodes have been added or removed");
  if (claim?.metadata.deletionTimestamp) return working(`waiting until the claim ${claim.metadata.name} is deleted`);
  // Do not let the spare node reuse an existing claim. `onScaleIn` has retained that claim from a removed node, but the spare's
  // claim is deleted when the replacement ends.
  if (claim) {
    const remedy = `delete it with \`kubectl delete pvc ${claim.metadata.name}\``;
    return blocked(`the spare node ${name} needs a new volume, but a removed node's claim has that name: ${remedy}`);
  }
  return { ...working(`adding the spare node ${name}`), record: { spare: name } };
}

/**
 * Blocks the replacement until the spare node has joined the cluster and its claim is bound.
 * If its pod cannot start, the blocker says why.
 */
export function awaitSpare({ observation }: Survey, spare: Spare): Decision | undefined {
  if (isUp(spare, "node") && spare.claim?.status?.phase === "Bound") return undefined;
  const why = diagnoseMember(observation, "node", spare);
  if (why === undefined) return working(`adding the spare node ${spare.name}`);
  return { result: retry(why.reason, `the spare node ${spare.name} has not joined: ${why.message}`) };
}

/**
 * Cleans up after the temporary spare node has left the cluster. First deletes its claim, regardless of `onScaleIn`.
 * Then removes its name from the status.
 */
export function planSpareEnd({ observation }: Survey, spare: Spare | undefined): Decision | undefined {
  if (spare === undefined || spare.isKept) return undefined;
  const progress = working(`removing the spare node ${spare.name}`);
  const forget = { ...progress, record: { spare: undefined } };
  const spread = currentSpread(observation);
  // The spare is still part of its StatefulSet. If a scale-out needs another node in that zone, keep the spare as an ordinary
  // node, and only remove its name from the status.
  if (spare.ordinal < (spread.get(spare.zone) ?? 0))
    return spare.ordinal < (growWithoutSpare(observation, spare).get(spare.zone) ?? 0) ? forget : undefined;
  if (spare.pod || spare.node || hasPlace(observation, spare.name)) return undefined;
  const { claim } = spare;
  const { [CLUSTER_ID]: clusterId, [CREATED_FOR]: createdFor } = claim?.metadata.annotations ?? {};
  if (!claim || clusterId !== observation.live.status?.clusterID || createdFor === undefined) return forget;
  return isClaimGone(claim) ? undefined : { ...progress, action: { kind: "deleteSpareClaim", member: spare, claim } };
}

export function awaitSpareEnd({ observation }: Survey, spare: Spare | undefined): Decision | undefined {
  if (spare === undefined || spare.isKept) return undefined;
  const { name, node, claim } = spare;
  if (claim?.metadata.deletionTimestamp)
    return working(`removing the spare node ${name}: waiting for the finalizers of the claim ${claim.metadata.name}`);
  const why = node?.state === "draining" && findDrainBlocker(observation, node);
  return why ? blocked(`the spare node ${name} cannot be drained: ${why}`) : working(`removing the spare node ${name}`);
}
