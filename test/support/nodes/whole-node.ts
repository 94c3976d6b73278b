/** Creates the same node as `pika node` does, but in the test's process. The node uses a real data directory. */

import { silentLogger } from "../../../node/base/log.ts";
import { readOptions } from "../../../node/base/options.ts";
import { THIS_RELEASE } from "../../../node/base/transitions.ts";
import { createNode, type RunningNode } from "../../../node/node.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";

/**
 * Creates a node without starting it. By default, it listens on ephemeral loopback ports, and its writes wait for no sync.
 * @param values the node's options by name, as the strings that its flags would take.
 */
export function createWholeNode(
  values: Readonly<Record<string, string | undefined>>,
  deps: Partial<Parameters<typeof createNode>[1]> = {},
): RunningNode {
  const all = { host: "127.0.0.1", port: "0", peerPort: "0", httpPort: "0", fsync: "everysec", ...values };
  const options = readOptions(nodeOptions, [{ describe: (option) => option, values: all }]);
  return createNode(options, { log: silentLogger, programVersion: THIS_RELEASE.version, onStop: () => {}, ...deps });
}
