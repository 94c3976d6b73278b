/** A whole node without managers in this process, on a real data directory. */

import { onTestFinished } from "vitest";
import { silentLogger } from "../../../node/base/log.ts";
import { readOptions } from "../../../node/base/options.ts";
import type { StorageEngine } from "../../../node/meta/storage-engine.ts";
import { createNode } from "../../../node/node.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";
import { openEnd, type TestEnd } from "../backup/import-bench.ts";

export interface DiskNode extends TestEnd {
  readonly stop: () => Promise<void>;
}

/** It is stopped when the test ends. Rejects as the node's start does. */
export async function startDiskNode(dataDir: string, engine: StorageEngine): Promise<DiskNode> {
  const ports = { host: "127.0.0.1", port: "0", peerPort: "0", httpPort: "0" };
  const values = { ...ports, dataDir, engine: engine.toLowerCase(), standaloneSlots: "4", dataCheckSeconds: "0" };
  const options = readOptions(nodeOptions, [{ describe: (option) => option, values }]);
  const node = createNode(options, { log: silentLogger, onStop: () => {} });
  const stop = () => node.stop();
  onTestFinished(stop);
  await node.start().catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  return { ...(await openEnd(node.clientPort)), stop };
}
