/** Summarizes a node's state in one word, which findings, `pika status` and the console all use. Pure. */

import type { NodeReply } from "../../node/meta/api/manager-api.ts";

/**
 * A node's state as shown to users. `unknown` means that a newly elected manager has not heard from the node yet.
 * There is no word for draining, because a draining node still serves.
 */
export type NodeStateWord = "ready" | "starting" | "busy" | "down" | "unknown" | "retired";

export function nodeStateOf(node: NodeReply): NodeStateWord {
  if (node.state === "retired") return "retired";
  // Check "busy" before "down". A node whose thread is blocked sends no heartbeats, but still answers the liveness probe.
  if (node.busy !== undefined) return "busy";
  if (node.isSettling) return "unknown";
  if (!node.isAlive || node.liveness === "down") return "down";
  return node.isReady ? "ready" : "starting";
}
