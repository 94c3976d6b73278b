/** Whether the nodes' disruption budget lets a healthy pod be evicted, as by `kubectl drain`. Pure. */

import { type ClusterObservation, type Pod, weakSlots } from "../../core/cluster-observation.ts";
import { memberNamed } from "./node-places.ts";
import { becameReadyMs, isReady, podsOf } from "./node-sets.ts";

/** Twice the 30 s for which Kubernetes commonly caches names. It is the wait while no manager can report the links. */
const DNS_CACHE_MS = 60_000;
/** A link that stays broken must not block the drain of the machine that may be its cause. */
const MAX_LINK_WAIT_MS = 5 * 60_000;

/**
 * A new pod dials its leaders and is in sync before its peers' DNS has its address. Until then it cannot take over their slots.
 * The budget closes as soon as a pod is not ready. That costs nothing, since this pod has used it up, and so the budget
 * is already closed when the pod becomes ready.
 */
export function mayLoseNode(observation: ClusterObservation): boolean {
  return areSlotsInSync(observation) && podsOf(observation, "node").every((pod) => isReached(observation, pod));
}

/** While the managers are away for some seconds only, what they said last counts. */
function areSlotsInSync({ live, manager }: ClusterObservation): boolean {
  if (manager.kind === "Leads") return weakSlots(manager.status.slots).behind === 0;
  return !manager.isBrief || (live.status?.slots?.underReplicated ?? 0) === 0;
}

function isReached(observation: ClusterObservation, pod: Pod): boolean {
  if (!isReady(pod)) return false;
  const { manager, nowMs } = observation;
  const readyForMs = nowMs - becameReadyMs(pod);
  // An open budget shows that the links were reported before the managers went away.
  if (manager.kind === "Unavailable") return observation.isNodeBudgetOpen === true || readyForMs >= DNS_CACHE_MS;
  if (readyForMs >= MAX_LINK_WAIT_MS) return true;
  const member = memberNamed(observation, pod.metadata.name ?? "");
  if (!member?.isAlive) return false;
  const peers = manager.nodes.filter(({ isAlive, state }) => isAlive && state !== "retired");
  return !peers.some(({ unreachablePeers }) => unreachablePeers.includes(member.id));
}
