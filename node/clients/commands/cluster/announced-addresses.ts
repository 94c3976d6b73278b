/**
 * The address of a node that a connection is given. A connection on the external port gets external addresses.
 * A node that has none yet is represented by the node that answers, which forwards its commands.
 */

import type { NodeId } from "../../../meta/ids.ts";
import { type ClientAddress, findExternalAddress } from "../../../meta/topology/external-access.ts";
import type { Topology, TopologyNode } from "../../../meta/topology/topology.ts";

/** What of a connection decides. */
export interface Addressee {
  readonly isExternal: boolean;
  readonly cluster: { readonly self: NodeId; current(): Topology };
}

type Lines = Readonly<Record<string, string | number>>;

export function addressFor({ isExternal, cluster }: Addressee, node: TopologyNode): ClientAddress {
  const internal = { host: node.announceHost, port: node.announcePort };
  if (!isExternal) return internal;
  const { external, nodes } = cluster.current();
  return (
    findExternalAddress(external, node.name) ??
    findExternalAddress(external, nodes.get(cluster.self)?.name ?? "") ??
    // Addresses may be given to nodes that have not joined yet.
    [...nodes.values()].flatMap(({ name }) => findExternalAddress(external, name) ?? [])[0] ??
    internal
  );
}

/** Where MOVED points to; undefined if the connection cannot reach the node, so that its command must be forwarded. */
export function redirectionFor(to: Addressee, node: TopologyNode): ClientAddress | undefined {
  return to.isExternal
    ? findExternalAddress(to.cluster.current().external, node.name)
    : { host: node.announceHost, port: node.announcePort };
}

/** The lines of INFO replication, with the connection's addresses in `slaveN`. */
export function readdressFollowers(to: Addressee, lines: Lines): Lines {
  if (!to.isExternal) return lines;
  const nodes = [...to.cluster.current().nodes.values()];
  const byPrefix = new Map(nodes.map((node) => [`ip=${node.announceHost},port=${node.announcePort}`, node]));
  const readdress = (prefix: string): string => {
    const node = byPrefix.get(prefix);
    const address = node && addressFor(to, node);
    return address ? `ip=${address.host},port=${address.port}` : prefix;
  };
  return Object.fromEntries(
    Object.entries(lines).map(([name, line]) => [
      name,
      /^slave\d+$/.test(name) ? String(line).replace(/^ip=[^,]*,port=\d+/, readdress) : line,
    ]),
  );
}
