/** Runs a PeerNode for the length of a test. */

import { onTestFinished } from "vitest";
import { PeerNode, type PeerNodeOptions } from "./peer-node.ts";

export async function startPeer(options: PeerNodeOptions): Promise<PeerNode> {
  const node = new PeerNode(options);
  await node.start();
  onTestFinished(() => node.stop());
  return node;
}

export const portOf = (node: PeerNode) => ({ number: node.number, port: node.server.port });
