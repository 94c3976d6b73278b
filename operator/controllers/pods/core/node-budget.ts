/** Whether the nodes' disruption budget lets a healthy pod be evicted, as by `kubectl drain`. Pure. */

import { type ClusterObservation, type Pod, weakSlots } from "../../core/cluster-observation.ts";
import { memberNamed } from "./node-places.ts";
import { becameReadyMs, isReady, podsOf } from "./node-sets.ts";

/**
 * How long a new pod must be ready if no manager can confirm that its peers reach it: twice Kubernetes' usual DNS cache time of
 * 30 s.
 */
const DNS_CACHE_MS = 60_000;
/** The longest wait for peers to reach a new pod. A link that stays broken must not block draining the machine that may cause it. */
const MAX_LINK_WAIT_MS = 5 * 60_000;

/**
 * Whether all slots are in sync, and every node is ready and reachable by its peers.
 * A new pod dials its leaders and can be in sync before its peers' DNS has its address.
 * Until then it cannot take over their slots.
 * The budget closes as soon as a pod is not ready, so it is already closed when the pod becomes ready.
 * Closing early costs nothing, because the unready pod has used up the budget anyway.
 */
export function mayLoseNode(observation: ClusterObservation): boolean {
  return areSlotsInSync(observation) && podsOf(observation, "node").every((pod) => isReached(observation, pod));
}

/** During a manager outage of a few seconds, this uses the slot counts from the last status. */
function areSlotsInSync({ live, manager }: ClusterObservation): boolean {
  if (manager.kind === "Leads") return weakSlots(manager.status.slots).behind === 0;
  return !manager.isBrief || (live.status?.slots?.underReplicated ?? 0) === 0;
}

function isReached(observation: ClusterObservation, pod: Pod): boolean {
  if (!isReady(pod)) return false;
  const { manager, nowMs } = observation;
  const readyForMs = nowMs - becameReadyMs(pod);
  // If the budget is open, the managers had confirmed the peer links before they became unavailable.
  if (manager.kind === "Unavailable") return observation.isNodeBudgetOpen === true || readyForMs >= DNS_CACHE_MS;
  if (readyForMs >= MAX_LINK_WAIT_MS) return true;
  const member = memberNamed(observation, pod.metadata.name ?? "");
  if (!member?.isAlive) return false;
  const peers = manager.nodes.filter(({ isAlive, state }) => isAlive && state !== "retired");
  return !peers.some(({ unreachablePeers }) => unreachablePeers.includes(member.id));
}
