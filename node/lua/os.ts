/** The Lua library `os`. As in Redis 7.4, it has only `clock`. */

import type { HostFunction } from "./machine.ts";

const MICROSECONDS = 1e6;

export const OS_LIBRARY: Readonly<Record<string, HostFunction>> = {
  /**
   * Returns the CPU seconds that the node's process has used. It need not be deterministic, because followers apply a script's
   * writes and never run it.
   */
  clock: (lua) => {
    const { user, system } = process.cpuUsage();
    lua.pushNumber((user + system) / MICROSECONDS);
    return 1;
  },
};
