/**
 * Detects peer links that stay down although both nodes are running.
 * A node that cannot reach a leader answers CLUSTERDOWN for that leader's slots.
 */

import { listSome } from "../../../node/base/text/list-some.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { NodeReply, PeerReport } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { makeFinding } from "../../diagnosis/finding.ts";

/** A link counts as broken after this time, which is longer than DNS caches keep a restarted pod's old address. */
const BROKEN_LINK_MS = 90_000;
const MAX_LINKS = 5;

export interface LinkReports {
  readonly peersOf: (node: NodeId) => readonly PeerReport[];
  /** For how long the node has been ready without interruption, in ms. */
  readonly readyForMs: (node: NodeId) => number;
}

/**
 * Lists the pairs of node names `[from, to]` where `from` has long been unable to reach `to`, a node that leads slots.
 * No failover fixes this as long as the other nodes still reach `to`.
 */
export function listBrokenLinks(
  members: readonly NodeReply[],
  { peersOf, readyForMs }: LinkReports,
): (readonly [from: string, to: string])[] {
  const serving = members.filter(({ isAlive, isReady }) => isAlive && isReady);
  const settled = serving.filter(({ id, leads }) => leads > 0 && readyForMs(id) >= BROKEN_LINK_MS);
  const leaders = new Map(settled.map(({ id, name }) => [id, name]));
  return serving.flatMap(({ id, name }) =>
    peersOf(id).flatMap(({ node, isReachable, silentMs }) => {
      const leader = isReachable || silentMs < BROKEN_LINK_MS ? undefined : leaders.get(node);
      return leader === undefined ? [] : [[name, leader] as const];
    }),
  );
}

export function findBrokenLinks(members: readonly NodeReply[], reports: LinkReports): Finding[] {
  const broken = listBrokenLinks(members, reports);
  if (broken.length === 0) return [];
  const links = broken.map(([from, to]) => `${from} cannot reach ${to}`).toSorted();
  return [
    makeFinding("PeerUnreachable", {
      title: "Nodes cannot reach each other",
      text: `${listSome(links, { max: MAX_LINKS, more: "more links are down" })}: commands that must be forwarded there fail`,
      remedy: "check DNS, network policies and the peer port",
      nodes: [...new Set(broken.flat())].toSorted(),
    }),
  ];
}
