/** Names the peer links that lose packets. Each node measures the links that it dials (node/peers/core/loss-meter.ts). */

import { listSome } from "../../../node/base/text/list-some.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { NodeReply, PeerReport } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { makeFinding } from "../../diagnosis/finding.ts";

/**
 * A node's links are left out once the manager has not heard from the node for this long.
 * A shorter time would make the finding flap, because a lossy link delays the node's heartbeats too.
 */
const MAX_SILENCE_MS = 30_000;
const MAX_LINKS = 5;

export interface LossReports {
  readonly peersOf: (node: NodeId) => readonly PeerReport[];
  /** The time since the node's last heartbeat, in ms. */
  readonly silentForMs: (node: NodeId) => number;
}

export function findLossyLinks(
  members: readonly Pick<NodeReply, "id" | "name">[],
  { peersOf, silentForMs }: LossReports,
): Finding[] {
  const names = new Map(members.filter(({ id }) => silentForMs(id) < MAX_SILENCE_MS).map(({ id, name }) => [id, name]));
  const lossy = [...names].flatMap(([id, from]) =>
    peersOf(id).flatMap(({ node, lossPercent }) => {
      const to = lossPercent === undefined ? undefined : names.get(node);
      return to === undefined ? [] : [{ from, to, lossPercent }];
    }),
  );
  if (lossy.length === 0) return [];
  const links = lossy.map(({ from, to }) => `${from} loses packets to ${to}`);
  const figures = lossy.map(({ from, to, lossPercent }) => `${from} loses ${lossPercent} % of its packets to ${to}`);
  return [
    makeFinding("PeerLinkLossy", {
      title: "Links between nodes lose packets",
      text: `${listSome(links.toSorted(), { max: MAX_LINKS, more: "more links lose packets" })}: forwarded commands and replication are slow`,
      figures: figures.toSorted().slice(0, MAX_LINKS),
      remedy: "check the network between these nodes, and move a node that appears in every link to another machine",
      nodes: [...new Set(lossy.flatMap(({ from, to }) => [from, to]))].toSorted(),
    }),
  ];
}
