/** Starts a standalone node on a real data directory, and connects a client to it. */

import { onTestFinished } from "vitest";
import { openEnd, type TestEnd } from "../backup/import-bench.ts";
import { createWholeNode } from "./whole-node.ts";

export interface DiskNode extends TestEnd {
  readonly stop: () => Promise<void>;
}

/** Starts a node that is stopped when the test ends. Rejects with the node's own error if it fails to start. */
export async function startDiskNode(dataDir: string): Promise<DiskNode> {
  const node = createWholeNode({ dataDir, standaloneSlots: "4", dataCheckSeconds: "0" });
  const stop = () => node.stop();
  onTestFinished(stop);
  await node.start().catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  return { ...(await openEnd(node.clientPort)), stop };
}
