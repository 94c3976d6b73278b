/**
 * Which nodes the others have lost. Pure. The manager's own silence accuses nobody: a node that its peers reach serves
 * their clients.
 */

import type { PeerReport } from "../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { GRANT_MS } from "../../../../node/meta/lease-rules.ts";
import type { NodeReports } from "./leases.ts";

/**
 * `quiet`: it has missed some heartbeats. `unlinked`: links to it are broken. `missed`: it has not answered for the time
 * of detection. Each is the word of most nodes that are alive.
 */
export type Absence = "quiet" | "unlinked" | "missed";

const SIGNS: readonly (readonly [Absence, (peer: PeerReport) => boolean])[] = [
  ["missed", (peer) => peer.isMissed === true],
  ["unlinked", (peer) => peer.isMissed === true || !peer.isReachable],
  ["quiet", isTroubled],
];

export function isTroubled({ isReachable, isMissed = false, heardAgoMs = 0 }: PeerReport): boolean {
  return !isReachable || isMissed || heardAgoMs > GRANT_MS;
}

export function findAbsences(members: readonly NodeId[], reports: NodeReports): Map<NodeId, Absence> {
  // A node that has not dialled anybody yet knows nothing.
  const witnesses = members.filter((node) => reports.isAlive(node) && (reports.reportOf(node)?.peers.length ?? 0) > 0);
  const absences = judge(witnesses, witnesses, reports);
  // A node that is cut off misses all others. If they all miss each other, none would be a better leader.
  const trusted = witnesses.filter((node) => (absences.get(node) ?? "quiet") === "quiet");
  return new Map([...judge(trusted, witnesses, reports)].filter(([node]) => members.includes(node)));
}

function judge(heard: readonly NodeId[], witnesses: readonly NodeId[], reports: NodeReports): Map<NodeId, Absence> {
  const troubles = heard.flatMap((witness) => reports.reportOf(witness)?.peers.filter(isTroubled) ?? []);
  const absences = new Map<NodeId, Absence>();
  for (const [node, said] of Map.groupBy(troubles, (peer) => peer.node)) {
    const count = witnesses.length - Number(witnesses.includes(node));
    const sign = SIGNS.find(([, shows]) => 2 * said.filter(shows).length > count);
    if (sign !== undefined) absences.set(node, sign[0]);
  }
  return absences;
}

/** When a witness last heard a node, on the manager's clock; −Infinity: not since its start. */
export function heardByMs(node: NodeId, witness: NodeId, reports: NodeReports): number {
  const report = reports.reportOf(witness);
  const agoMs = report?.peers.find((peer) => peer.node === node)?.heardAgoMs ?? Number.POSITIVE_INFINITY;
  return (report?.lastHeardMs ?? 0) - agoMs;
}
