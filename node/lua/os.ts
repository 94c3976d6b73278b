/** The table `os`, of which Redis 7.4 shows scripts only `clock`. */

import type { HostFunction } from "./machine.ts";

const MICROSECONDS = 1e6;

export const OS_LIBRARY: Readonly<Record<string, HostFunction>> = {
  /** Seconds of CPU that the node's process has used. The log gets a script's writes, so replicas never ask for it. */
  clock: (lua) => {
    const { user, system } = process.cpuUsage();
    lua.pushNumber((user + system) / MICROSECONDS);
    return 1;
  },
};
