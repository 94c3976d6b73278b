/** What `pika node` assembles, in this process and on a real data directory. */

import { silentLogger } from "../../../node/base/log.ts";
import { readOptions } from "../../../node/base/options.ts";
import { createNode, type RunningNode } from "../../../node/node.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";

/** It is not started. @param values its options, as in flags. By default it has free ports on loopback. */
export function createWholeNode(
  values: Readonly<Record<string, string | undefined>>,
  deps: Partial<Parameters<typeof createNode>[1]> = {},
): RunningNode {
  const all = { host: "127.0.0.1", port: "0", peerPort: "0", httpPort: "0", ...values };
  const options = readOptions(nodeOptions, [{ describe: (option) => option, values: all }]);
  return createNode(options, { log: silentLogger, onStop: () => {}, ...deps });
}
