/** Whether the nodes' disruption budget lets a healthy pod be evicted, as by `kubectl drain`. Pure. */

import { type ClusterObservation, type Pod, weakSlots } from "../../core/cluster-observation.ts";
import { memberNamed } from "./node-places.ts";
import { becameReadyMs, isReady, podsOf } from "./node-sets.ts";

/**
 * If no manager can confirm that the other nodes reach a new pod, the pod counts as reachable once it has been ready this long.
 * This is twice Kubernetes' usual DNS cache time of 30 s.
 */
const DNS_CACHE_MS = 60_000;
/**
 * The longest time that the disruption budget waits for the other nodes to reach a new pod.
 * Without a limit, a machine with a broken network could never be drained.
 */
const MAX_LINK_WAIT_MS = 5 * 60_000;

/**
 * Whether the disruption budget may allow an eviction: all slots are in sync, and every node is ready and reachable by its peers.
 * A new pod connects to its leaders, so it can be in sync before its peers' DNS has its address.
 * Until they can reach it, it cannot take over their slots.
 * The result is false as soon as a pod is unready, so that the budget is already 0 when that pod becomes ready.
 * This costs nothing, because the unready pod has used up the budget anyway.
 */
export function mayLoseNode(observation: ClusterObservation): boolean {
  return areSlotsInSync(observation) && podsOf(observation, "node").every((pod) => isReached(observation, pod));
}

/**
 * Whether every slot has enough replicas in sync. During a manager outage of a few seconds, the slot counts come from the last
 * status.
 */
function areSlotsInSync({ live, manager }: ClusterObservation): boolean {
  if (manager.kind === "Leads") return weakSlots(manager.status.slots).behind === 0;
  return !manager.isBrief || (live.status?.slots?.underReplicated ?? 0) === 0;
}

function isReached(observation: ClusterObservation, pod: Pod): boolean {
  if (!isReady(pod)) return false;
  const { manager, nowMs } = observation;
  const readyForMs = nowMs - becameReadyMs(pod);
  // No manager can confirm that the peers reach the pod. If the budget already allows an eviction, the managers confirmed that
  // earlier. Otherwise wait for DNS caches to expire.
  if (manager.kind === "Unavailable") return observation.isNodeBudgetOpen === true || readyForMs >= DNS_CACHE_MS;
  if (readyForMs >= MAX_LINK_WAIT_MS) return true;
  const member = memberNamed(observation, pod.metadata.name ?? "");
  if (!member?.isAlive) return false;
  const peers = manager.nodes.filter(({ isAlive, state }) => isAlive && state !== "retired");
  return !peers.some(({ unreachablePeers }) => unreachablePeers.includes(member.id));
}
