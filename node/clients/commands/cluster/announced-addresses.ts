/**
 * Chooses the node addresses that are announced to a connection. A connection on the external port gets external addresses.
 * If a node has no external address yet, the answering node announces its own address instead and forwards the commands.
 */

import type { NodeId } from "../../../meta/ids.ts";
import { type ClientAddress, findExternalAddress } from "../../../meta/topology/external-access.ts";
import type { Topology, TopologyNode } from "../../../meta/topology/topology.ts";

/** The properties of a connection that decide which addresses it is given. */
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
    // Fall back to any member's external address. Search `nodes`, because `external` may list nodes that have not joined yet.
    [...nodes.values()].flatMap(({ name }) => findExternalAddress(external, name) ?? [])[0] ??
    internal
  );
}

/**
 * Returns the address of `node` for a MOVED reply. Returns undefined if the client is external and `node` has no external
 * address. The command must then be forwarded instead.
 */
export function redirectionFor(to: Addressee, node: TopologyNode): ClientAddress | undefined {
  return to.isExternal
    ? findExternalAddress(to.cluster.current().external, node.name)
    : { host: node.announceHost, port: node.announcePort };
}

/** Rewrites the `slaveN` lines of INFO replication to use external addresses, if the connection is external. */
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
