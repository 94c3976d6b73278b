/** Summarizes a node's state in one word, which findings, `pika status` and the console all use. Pure. */

import type { NodeReply } from "../../node/meta/api/manager-api.ts";

/**
 * A node's state as shown to users. `unknown` means that a newly elected manager has not heard from the node yet.
 * There is no word for draining, because a draining node still serves.
 */
export type NodeStateWord = "ready" | "starting" | "busy" | "down" | "unknown" | "retired";

/** Returns the state to show for `node`. `nodes` are all nodes of the cluster. */
export function nodeStateOf(node: NodeReply, nodes: readonly NodeReply[]): NodeStateWord {
  if (node.state === "retired") return "retired";
  // Check "busy" before "down". A node whose thread is blocked sends no heartbeats, but still answers the liveness probe.
  if (node.busy !== undefined) return "busy";
  if (node.isSettling) return "unknown";
  if (!node.isAlive || node.liveness === "down") return "down";
  if (!node.isReady) return "starting";
  return node.liveness === undefined && isLostToPeers(node, nodes) ? "down" : "ready";
}

/** Whether most live peers cannot reach the node. This is a fallback for managers before 0.4.0, which do not report `liveness`. */
function isLostToPeers({ id }: NodeReply, nodes: readonly NodeReply[]): boolean {
  const peers = nodes.filter((peer) => peer.id !== id && peer.isAlive && peer.state !== "retired");
  return 2 * peers.filter(({ unreachablePeers }) => unreachablePeers.includes(id)).length > peers.length;
}
