/** The default ports of `pika up`. They are always free, because each seed has its own network namespace. */

export const ALL_NODES = ["node-0", "node-1", "node-2", "node-3", "node-4", "node-5"];
/** The port of manager-0. The other managers use the next ports. */
export const MANAGER_PORT = 9200;
const FIRST_CLIENT_PORT = 9221;
const PORTS_PER_NODE = 10;

/** Returns the number at the end of a process name such as `node-2` or `manager-1`. */
export function numberOf(process: string): number {
  return Number(process.split("-").at(-1));
}

/** Returns a node's client port. Its peer port is one higher, and its HTTP port is two higher. */
export function clientPortOf(node: number): number {
  return FIRST_CLIENT_PORT + PORTS_PER_NODE * node;
}

export function nodeAtPort(clientPort: number): number {
  return (clientPort - FIRST_CLIENT_PORT) / PORTS_PER_NODE;
}
