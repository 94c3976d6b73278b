/** The default ports of `pika up`, which are free in the sealed network. */

export const ALL_NODES = ["node-0", "node-1", "node-2", "node-3", "node-4", "node-5"];
/** That of the first manager. The others follow it. */
export const MANAGER_PORT = 9200;
const FIRST_CLIENT_PORT = 9221;
const PORTS_PER_NODE = 10;

/** @param process such as `node-2` or `manager-1`. */
export function numberOf(process: string): number {
  return Number(process.split("-").at(-1));
}

/** The node's peer port and HTTP port follow it. */
export function clientPortOf(node: number): number {
  return FIRST_CLIENT_PORT + PORTS_PER_NODE * node;
}

export function nodeAtPort(clientPort: number): number {
  return (clientPort - FIRST_CLIENT_PORT) / PORTS_PER_NODE;
}
