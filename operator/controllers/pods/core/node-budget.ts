/**
 * Decides whether the nodes' PodDisruptionBudget should allow the eviction of a healthy pod,
 * for example by `kubectl drain`. Pure.
 */

import { type ClusterObservation, type Pod, weakSlots } from "../../core/cluster-observation.ts";
import { memberNamed } from "./node-places.ts";
import { becameReadyMs, isReady, podsOf } from "./node-sets.ts";

/**
 * Other nodes may be unable to reach a new pod until their DNS caches expire, which usually takes 30 s on Kubernetes.
 * If no manager can report whether they reach the pod, the operator assumes so once the pod has been ready for this long.
 */
const DNS_CACHE_MS = 60_000;
/**
 * The longest time that the disruption budget waits for the other nodes to reach a new pod.
 * Without a limit, a machine with a broken network could never be drained.
 */
const MAX_LINK_WAIT_MS = 5 * 60_000;

/**
 * Whether the disruption budget may allow a node's eviction. All of these must hold:
 * - All slots are in sync.
 * - The other nodes can reach every node, which it needs to take over slots.
 *   Being in sync does not prove this: a new pod dials its leaders itself, so it can sync before DNS resolves its own name.
 * - Every node pod is ready. Kubernetes checks this too, but would allow an eviction as soon as the pod is ready again, before
 *   the operator has checked the two points above.
 */
export function mayLoseNode(observation: ClusterObservation): boolean {
  return areSlotsInSync(observation) && podsOf(observation, "node").every((pod) => isReached(observation, pod));
}

/**
 * Whether every slot has enough replicas in sync.
 * During a manager outage of a few seconds, the slot counts come from the last status.
 */
function areSlotsInSync({ live, manager }: ClusterObservation): boolean {
  if (manager.kind === "Leads") return weakSlots(manager.status.slots).behind === 0;
  return !manager.isBrief || (live.status?.slots?.underReplicated ?? 0) === 0;
}

function isReached(observation: ClusterObservation, pod: Pod): boolean {
  if (!isReady(pod)) return false;
  const { manager, nowMs } = observation;
  const readyForMs = nowMs - becameReadyMs(pod);
  // Without a manager, the operator cannot check that the other nodes reach this pod. Assume that they do in two cases:
  // - The disruption budget already allows an eviction, so an earlier check has passed.
  // - The pod has been ready long enough for DNS caches to expire.
  if (manager.kind === "Unavailable") return observation.isNodeBudgetOpen === true || readyForMs >= DNS_CACHE_MS;
  if (readyForMs >= MAX_LINK_WAIT_MS) return true;
  const member = memberNamed(observation, pod.metadata.name ?? "");
  if (!member?.isAlive) return false;
  const peers = manager.nodes.filter(({ isAlive, state }) => isAlive && state !== "retired");
  return !peers.some(({ unreachablePeers }) => unreachablePeers.includes(member.id));
}
