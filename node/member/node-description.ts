/** How a node is named and reached by others: what it announces to the managers, its peers and smart clients. */

import { hostname } from "node:os";
import { isWildcard } from "../base/network/host-port.ts";
import type { NodeId } from "../meta/ids.ts";
import type { TopologyNode } from "../meta/topology/topology.ts";
import type { NodeOptions } from "../options/node-options.ts";

/** Builds this node's entry for a topology. @param httpPort the port on which the HTTP server actually listens. */
export function describeSelf(options: NodeOptions, id: NodeId, httpPort: number): TopologyNode {
  const { announcePort, port, peerPort, zone } = options;
  const host = announcedHost(options);
  return {
    id,
    name: nameOf(options),
    host,
    peerPort,
    httpPort,
    announceHost: host,
    announcePort: announcePort === 0 ? port : announcePort,
    zone,
    state: "active",
  };
}

export function nameOf(options: NodeOptions): string {
  return options.name === "" ? hostname() : options.name;
}

/**
 * Returns `announceHost` if set, and otherwise the listen address.
 * Others cannot dial a wildcard address, so the hostname replaces it.
 */
function announcedHost({ announceHost, host }: NodeOptions): string {
  if (announceHost !== "") return announceHost;
  return isWildcard(host) ? hostname() : host;
}
