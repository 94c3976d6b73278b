/** The size limit of a transaction. It is derived from `commandLimit`, and thus from the node's memory limit. */

import { commandLimit } from "./limits.ts";

/**
 * Returns the maximum size of a transaction, or of a script's writes.
 * Until its commit ends, a transaction takes five times its size in memory.
 */
export function transactionLimitBytes(commandBytes = commandLimit.bytes): number {
  return Math.floor((4 * commandBytes) / 5);
}
