/** What one node of a Redis Cluster says about the slots, parsed from CLUSTER NODES. Pure. */

import { type HostAndPort, parseAnnounced } from "../../../operator/redis/address.ts";
import type { ClusterNode } from "../../../operator/redis/link.ts";

export interface SlotMap {
  /** All nodes, including replicas, at the addresses that they announce. */
  readonly nodes: readonly ClusterNode[];
  /** The masters that own slots. The queried node is listed under the address used to reach it, not its announced address. */
  readonly masters: readonly ClusterNode[];
  /** A fingerprint of slot ownership. Two nodes have the same fingerprint exactly if they agree on the master of each slot. */
  readonly owners: string;
  readonly ownSlots: string;
  /** The node's config epoch. It grows when the node takes over a slot, so it also reveals a slot that moved away and back. */
  readonly ownEpoch: string;
  /** A slot that the node is importing or migrating. */
  readonly openSlot: number | undefined;
}

export function parseSlotMap(text: string, asked: HostAndPort): SlotMap {
  const rows = text
    .trim()
    .split("\n")
    .map((line) => {
      const [id = "", announced = "", flags = "", , , , epoch = "", , ...rest] = line.trim().split(" ");
      const isOwn = flags.includes("myself");
      const node = { ...parseAnnounced(announced.replace(/[@,].*/, ""), asked), id };
      const slots = flags.includes("master") ? rest.filter((part) => !part.startsWith("[")).join(" ") : "";
      return { node, isOwn, epoch, slots, open: rest.find((part) => part.startsWith("[")) };
    });
  const owning = rows.filter(({ slots }) => slots !== "");
  const own = rows.find(({ isOwn }) => isOwn);
  return {
    nodes: rows.map(({ node }) => node).filter(({ port }) => port > 0),
    masters: owning.map(({ node, isOwn }) => (isOwn ? { ...node, host: asked.host, port: asked.port } : node)),
    owners: owning
      .map(({ node, slots }) => `${node.id} ${slots}`)
      .sort()
      .join(),
    ownSlots: own?.slots ?? "",
    ownEpoch: own?.epoch ?? "",
    openSlot: own?.open === undefined ? undefined : Number.parseInt(own.open.slice(1), 10),
  };
}
