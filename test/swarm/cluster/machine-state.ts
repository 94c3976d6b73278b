/** The state of the simulated machine of one process. The test writes it to a file, and machine-preload.ts reads it. */

import { numberOf } from "./ports.ts";

export interface MachineState {
  /** Whether the machine is off. A new process waits at startup until this is false, but a running process ignores it. */
  readonly isOff: boolean;
  readonly bootCount: number;
  readonly clockOffsetMs: number;
  /** The memory limit that the process sees when it reads its cgroup's `memory.max`. */
  readonly memoryBytes?: number;
  /** One in this many writes to the binlog fails with ENOSPC. With 0, none fails. */
  readonly failingWritePeriod?: number;
  /** Each time `id` changes, the process blocks its main thread for `lengthMs`. */
  readonly block: { readonly id: number; readonly lengthMs: number };
}

/**
 * The environment variable that names the directory of the simulated machines. For each process, `<process>.json` holds its
 * `MachineState`, and `<process>.synced` logs its syncs as lines of `inode size`.
 */
export const MACHINES_VARIABLE = "SWARM_MACHINES";

/** Returns the Unix group id that a process runs as. The firewall recognizes the process's connections by this id. */
export function groupOf(process: string): number {
  return 5000 + 100 * ["node", "manager", "etcd"].findIndex((kind) => process.startsWith(kind)) + numberOf(process);
}
