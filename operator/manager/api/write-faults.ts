/** Why commands fail although their slots have a leader, as the manager's status lists it. */

import type { NodeId } from "../../../node/meta/ids.ts";
import type { NodeReply, PeerReport, WriteFault } from "../../../node/meta/manager-api.ts";
import { findDiskFaults } from "../../api/v1alpha1/disk-faults.ts";

/** Longer than DNS caches keep the old address of a restarted pod. */
const BROKEN_LINK_MS = 90_000;
const MAX_LINKS = 5;

export interface LinkReports {
  readonly peersOf: (node: NodeId) => readonly PeerReport[];
  /** For how long the node has been ready without interruption, in ms. */
  readonly readyForMs: (node: NodeId) => number;
}

export function findWriteFaults(members: readonly NodeReply[], links: LinkReports): WriteFault[] {
  const disks = findDiskFaults(members).filter(({ refusesWrites }) => refusesWrites);
  return [
    ...disks.map(({ reason, message }) => ({ reason, text: message })),
    ...findDamage(members),
    ...findBrokenLinks(members, links),
  ];
}

/** A node that others can replace stops at once. One that reports damage therefore has the only copy of some slot. */
function findDamage(members: readonly NodeReply[]): WriteFault[] {
  return members.flatMap(({ name, isAlive, load }) => {
    const damage = isAlive ? load?.storage?.damage : undefined;
    const text = `${name} has damaged data, and commands that need them fail (docs/operations/troubleshoot.md): ${damage}`;
    return damage === undefined ? [] : [{ reason: "DataDamaged", text }];
  });
}

/** A node that cannot reach a leader answers CLUSTERDOWN for its slots. No failover follows while others reach that leader. */
export function listBrokenLinks(members: readonly NodeReply[], { peersOf, readyForMs }: LinkReports): string[] {
  const serving = members.filter(({ isAlive, isReady }) => isAlive && isReady);
  const settled = serving.filter(({ id, leads }) => leads > 0 && readyForMs(id) >= BROKEN_LINK_MS);
  const leaders = new Map(settled.map(({ id, name }) => [id, name]));
  return serving.flatMap(({ id, name }) =>
    peersOf(id)
      .filter(({ node, isReachable, silentMs }) => !isReachable && silentMs >= BROKEN_LINK_MS && leaders.has(node))
      .map(({ node }) => `${name} cannot reach ${leaders.get(node)}`),
  );
}

function findBrokenLinks(members: readonly NodeReply[], reports: LinkReports): WriteFault[] {
  const broken = listBrokenLinks(members, reports);
  if (broken.length === 0) return [];
  const more = broken.length > MAX_LINKS ? ` and ${broken.length - MAX_LINKS} more links are down` : "";
  const links = `${broken.toSorted().slice(0, MAX_LINKS).join(", ")}${more}`;
  const text = `${links}: commands that must be forwarded there fail. Check DNS, network policies and the peer port`;
  return [{ reason: "PeerUnreachable", text }];
}
