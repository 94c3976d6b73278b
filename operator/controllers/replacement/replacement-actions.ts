/**
 * Carries out the actions of a volume replacement.
 * Invariant: just before a claim is deleted or its pod is evicted, the preconditions are checked again with the API server and
 * the leading manager, bypassing all caches. If a check fails, the action is skipped, and the next reconcile plans again.
 */

import type { OperatingError } from "../../../node/base/errors.ts";
import type { KubeObject, Resource } from "../../kube/core/api-object.ts";
import { etcdReplicas } from "../../resources/addresses.ts";
import { CLAIMS, PODS, STATEFUL_SETS } from "../../resources/kinds.ts";
import { type NamespaceCaches, storeOf } from "../caches.ts";
import { recordEvent } from "../cluster/cluster-events.ts";
import { isSpecCurrent } from "../cluster/presence.ts";
import type { Claim, ClusterObservation, Pod } from "../core/cluster-observation.ts";
import type { Blocker } from "../core/task.ts";
import { isTransient } from "../manager-poller.ts";
import type { ManagerPort } from "../manager-port.ts";
import { claimNameOf } from "../pods/core/node-places.ts";
import { isReady, podsOf, setOfPod } from "../pods/core/node-sets.ts";
import type { NodeStep } from "../pods/core/plan-spread.ts";
import type { PodRestart } from "../pods/core/plan-update.ts";
import { stepNodes } from "../pods/node-stepper.ts";
import { findRestartBlocker, restartPod } from "../pods/pod-restarter.ts";
import type { RestartCall } from "../pods/restart-call.ts";
import { describeHolder, findHolder, findRecreationBlocker } from "../volumes/claim-blockers.ts";
import { removeObserved } from "../volumes/claim-remover.ts";
import { isUnschedulable } from "../volumes/core/lost-volumes.ts";
import { isClaimGone, mayHoldData, type VolumeRole } from "../volumes/core/volume-roles.ts";
import { blocked, isDrained, type Member, type ReplacementAction } from "./core/survey.ts";
import { guardPods } from "./orphan-guard.ts";

export interface ActionCall extends RestartCall {
  readonly port: ManagerPort;
  readonly caches: NamespaceCaches;
  readonly observation: ClusterObservation;
  /** The topology epoch on which the plan is based. */
  readonly epoch: number;
}

type Action<Kind> = Extract<ReplacementAction, { readonly kind: Kind }>;

/**
 * Performs one action of a volume replacement. Returns a blocker if Kubernetes or the managers refuse the action.
 * @throws if Kubernetes or the managers do not answer.
 */
export async function carryOut(action: ReplacementAction, call: ActionCall): Promise<Blocker | undefined> {
  switch (action.kind) {
    case "stepNode":
      return stepNodes([action.step], call, toDrainBlocker);
    case "deleteClaim":
      return deleteClaim(action, call);
    case "deleteUnusedClaim":
      return deleteUnusedClaim(action, call);
    case "evictPod":
      return evictPod(action, call);
    case "deleteSpareClaim":
      return deleteSpareClaim(action, call);
    case "orphanSet":
      if ((await isSpecCurrent(call)) && (await guardPods(action.set, call.observation.pods, call)))
        await remove(STATEFUL_SETS, action.set, call);
      return undefined;
  }
}

/** Reports a lasting refusal by the managers. An election or an outdated plan is no blocker, because a later reconcile retries. */
function toDrainBlocker({ kind, node }: NodeStep, error: OperatingError): Blocker | undefined {
  const isPlanOutdated = error.code === "EpochChanged" || error.code === "NodeRetired";
  if (isPlanOutdated || isTransient(error)) return undefined;
  return blocked(`the managers refuse to ${kind} ${node.name}: ${error.message}`).result;
}

async function deleteClaim(action: Action<"deleteClaim">, call: ActionCall): Promise<Blocker | undefined> {
  const { role, member, claim } = action;
  // A claim's deletion cannot be undone, so first make sure that the claim and its pod can be created again.
  const refusal = await findClaimBlocker(member, claim, call);
  if (refusal) return refusal;
  if (mayHoldData(claim)) {
    const blocker = member.pod && (await findRestartBlocker(restartOf(member.pod, role, call), call));
    if (blocker || !(await isDispensable(member, role, call))) return blocker;
  }
  if (!(await remove(CLAIMS, claim, call))) return undefined;
  const evidence = role === "node" ? "its node holds no replica" : "all other etcd members are ready";
  const message = `deleted the claim ${claim.metadata.name} in order to replace it; ${mayHoldData(claim) ? evidence : "it was never bound"}`;
  recordEvent(call, { type: "Normal", reason: "OldVolumeDeleted", action: "Replace", message });
  return undefined;
}

/** Deletes a new claim that has bound where its pod cannot run. */
async function deleteUnusedClaim(action: Action<"deleteUnusedClaim">, call: ActionCall): Promise<Blocker | undefined> {
  const { role, member, claim } = action;
  const refusal = await findClaimBlocker(member, claim, call);
  if (refusal) return refusal;
  const pod = await read<Pod>(PODS, member.name, call);
  if (!pod || pod.metadata.uid !== member.pod?.metadata.uid || !isUnschedulable(pod)) return undefined;
  if (!(await isDispensable(member, role, call)) || !(await remove(CLAIMS, claim, call))) return undefined;
  const message = `deleted the new claim ${claim.metadata.name} in order to replace it; its pod cannot be scheduled`;
  recordEvent(call, { type: "Normal", reason: "OldVolumeDeleted", action: "Replace", message });
  return undefined;
}

async function findClaimBlocker({ name }: Member, claim: Claim, call: ActionCall): Promise<Blocker | undefined> {
  const recreation = { set: setOfPod(call.observation, name), pod: name, claim };
  const refusal = await findRecreationBlocker(recreation, { client: call.runtime.client, signal: call.signal });
  return refusal && blocked(`${name} keeps its volume, because ${refusal.message}`).result;
}

async function evictPod({ role, member, pod }: Action<"evictPod">, call: ActionCall): Promise<Blocker | undefined> {
  const claim = await read<Claim>(CLAIMS, claimNameOf(member.name), call);
  if (!isClaimGone(claim)) return undefined;
  const hasNoVolume = claim === undefined && pod.status?.phase === "Pending";
  // While its pod runs, a terminating claim blocks nothing.
  const refusal = claim && (await findClaimBlocker(member, claim, call));
  if (refusal) return refusal;
  if (!hasNoVolume && !(await isDispensable(member, role, call))) return undefined;
  return restartPod({ ...restartOf(pod, role, call), isBroken: hasNoVolume }, call);
}

async function deleteSpareClaim(
  { member, claim }: Action<"deleteSpareClaim">,
  call: ActionCall,
): Promise<Blocker | undefined> {
  if ((await read(PODS, member.name, call)) !== undefined) return undefined;
  if ((await call.port.nodes()).some(({ name, state }) => name === member.name && state !== "retired"))
    return undefined;
  const holder = await findHolder(claim, undefined, { client: call.runtime.client, signal: call.signal });
  if (holder) return blocked(`the spare node cannot be removed, because ${describeHolder(claim, holder)}`).result;
  if (!(await remove(CLAIMS, claim, call))) return undefined;
  const message = `deleted the volume ${claim.metadata.name} of the spare node`;
  recordEvent(call, { type: "Normal", reason: "VolumeDeleted", action: "Replace", message });
  return undefined;
}

/**
 * Checks, without using a cache, whether the member can lose its volume now.
 * A node must be drained. For an etcd member, all other members must be ready.
 */
async function isDispensable({ name, node }: Member, role: VolumeRole, call: ActionCall): Promise<boolean> {
  if (role === "node") return node !== undefined && isDrained(await call.port.node(node.id));
  const others = podsOf(call.observation, "etcd").filter(({ metadata }) => metadata.name !== name);
  const pods = await Promise.all(others.map(({ metadata }) => read<Pod>(PODS, metadata.name ?? "", call)));
  const readyCount = pods.filter((pod) => pod !== undefined && isReady(pod)).length;
  return readyCount > 0 && readyCount === etcdReplicas(call.observation) - 1;
}

function restartOf(pod: Pod, role: VolumeRole, { observation }: ActionCall): PodRestart {
  const set = setOfPod(observation, pod.metadata.name ?? "");
  return { pod, role, isBroken: false, hasBudget: true, ...(set && { set }) };
}

/**
 * Deletes a claim, or deletes a StatefulSet while leaving its pods running. Returns whether it did.
 * The cache is updated at once. Otherwise the next plan could see the object as undeleted, and remove the status entry that is
 * needed to finish the replacement.
 */
async function remove(resource: Resource, object: KubeObject, call: ActionCall): Promise<boolean> {
  const isOrphaning = resource === STATEFUL_SETS;
  if (!(await isSpecCurrent(call)) || !(await removeObserved(resource, object, { ...call, isOrphaning }))) return false;
  const store = isOrphaning ? storeOf(call.caches, resource) : call.caches.claims;
  const left = await read(resource, object.metadata.name ?? "", call);
  if (left) store.put(left);
  else store.remove(object);
  return true;
}

function read<T extends KubeObject>(resource: Resource, name: string, call: ActionCall): Promise<T | undefined> {
  const { runtime, cluster, signal } = call;
  return runtime.client.get<T>(resource, { namespace: cluster.metadata.namespace ?? "", name }, { signal });
}
