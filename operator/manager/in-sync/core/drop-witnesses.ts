/**
 * Decides whether a leader may have a set member dropped. Pure.
 * A leader that is cut off from its peers sees all its followers fail. If they were dropped, none could take over from it.
 * So the other nodes' reports must show that the fault is not the leader's (failover/core/witnesses.ts).
 */

import type { DropReason } from "../../../../node/meta/api/leadership-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { DEFAULT_DETECTION_MS, RENEW_MS } from "../../../../node/meta/lease-rules.ts";
import { type ClusterState, memberIds } from "../../core/cluster-state.ts";
import type { NodeReports } from "../../failover/core/leases.ts";
import { type Absence, heardByMs, isUnresponsive } from "../../failover/core/witnesses.ts";

export interface WitnessView extends NodeReports {
  readonly absences: ReadonlyMap<NodeId, Absence>;
}

export interface DropRequest {
  readonly leader: NodeId;
  readonly follower: NodeId;
  readonly reason: DropReason;
  /** When the leader first asked for this drop, on the monotonic clock. */
  readonly askedMs: number;
}

export function isDropWitnessed(state: ClusterState, request: DropRequest, view: WitnessView): boolean {
  const { leader, follower, reason, askedMs } = request;
  if (view.absences.has(leader)) return false;
  // The other reasons come from the follower itself, or from the manager.
  if (reason !== "unlinked" && reason !== "stalled") return true;
  if (!view.isAlive(follower) || view.absences.has(follower)) return true;
  // The leader has waited for at least twice as long before it asked, so the fault began before this time.
  const detectionMs = state.settings.leases?.detectionMs ?? DEFAULT_DETECTION_MS;
  return hasFreshReports(
    state,
    { leader, sinceMs: askedMs - (reason === "stalled" ? detectionMs / 2 : RENEW_MS) },
    view,
  );
}

/** Whether the witnesses that have not reported on the leader since `sinceMs` are too few to make it absent. */
function hasFreshReports(
  state: ClusterState,
  { leader, sinceMs }: { readonly leader: NodeId; readonly sinceMs: number },
  view: NodeReports,
): boolean {
  const peersOf = (node: NodeId) => view.reportOf(node)?.peers ?? [];
  const witnesses = memberIds(state).filter(
    (node) => node !== leader && view.isAlive(node) && peersOf(node).length > 0,
  );
  const doubtful = witnesses.filter((node) => heardByMs(leader, node, view) < sinceMs);
  const misses = (node: NodeId) => peersOf(node).some((peer) => peer.node === leader && isUnresponsive(peer));
  return 2 * doubtful.length <= witnesses.length || doubtful.every(misses);
}
