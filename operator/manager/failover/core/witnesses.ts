/**
 * Finds the nodes that most of their peers cannot reach. Pure.
 * A node that has lost contact only with the manager is not included, because it still serves the commands that peers forward.
 */

import type { PeerReport } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { GRANT_MS } from "../../../../node/meta/lease-rules.ts";
import type { NodeReports } from "./leases.ts";

/**
 * How a node appears to a majority of the live nodes. `quiet`: it has missed some heartbeats.
 * `unlinked`: the links to it are broken. `missed`: it has not answered for the detection time.
 */
export type Absence = "quiet" | "unlinked" | "missed";

const SIGNS: readonly (readonly [Absence, (peer: PeerReport) => boolean])[] = [
  ["missed", (peer) => peer.isMissed === true],
  ["unlinked", (peer) => peer.isMissed === true || !peer.isReachable],
  ["quiet", isUnresponsive],
];

export function isUnresponsive({ isReachable, isMissed = false, heardAgoMs = 0 }: PeerReport): boolean {
  return !isReachable || isMissed || heardAgoMs > GRANT_MS;
}

export function findAbsences(members: readonly NodeId[], reports: NodeReports): Map<NodeId, Absence> {
  // A witness is a live node that reports which peers it can reach. A node that has not dialled any peer yet is not a witness.
  const witnesses = members.filter((node) => reports.isAlive(node) && (reports.reportOf(node)?.peers.length ?? 0) > 0);
  const absences = judge(witnesses, witnesses, reports);
  // Judge again without the witnesses that are themselves unreachable, because an isolated node reports every peer as missing.
  // If all nodes are isolated, no witness is left and no node counts as absent. A failover would not help then anyway.
  const trusted = witnesses.filter((node) => (absences.get(node) ?? "quiet") === "quiet");
  return new Map([...judge(trusted, witnesses, reports)].filter(([node]) => members.includes(node)));
}

function judge(heard: readonly NodeId[], witnesses: readonly NodeId[], reports: NodeReports): Map<NodeId, Absence> {
  const unresponsive = heard.flatMap((witness) => reports.reportOf(witness)?.peers.filter(isUnresponsive) ?? []);
  const absences = new Map<NodeId, Absence>();
  for (const [node, said] of Map.groupBy(unresponsive, (peer) => peer.node)) {
    const count = witnesses.length - Number(witnesses.includes(node));
    const sign = SIGNS.find(([, shows]) => 2 * said.filter(shows).length > count);
    if (sign !== undefined) absences.set(node, sign[0]);
  }
  return absences;
}

/**
 * Returns when the peer `witness` last heard from `node`, on the manager's clock.
 * Returns −Infinity if `witness` has not heard from `node` since its own start.
 */
export function heardByMs(node: NodeId, witness: NodeId, reports: NodeReports): number {
  const report = reports.reportOf(witness);
  const agoMs = report?.peers.find((peer) => peer.node === node)?.heardAgoMs ?? Number.POSITIVE_INFINITY;
  return (report?.lastHeardMs ?? 0) - agoMs;
}
