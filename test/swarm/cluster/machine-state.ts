/** What the test and a process under test share about the machine that this process seems to run on. */

import { numberOf } from "./ports.ts";

export interface MachineState {
  /** A process that starts waits until this is false. */
  readonly isOff: boolean;
  readonly bootCount: number;
  readonly clockOffsetMs: number;
  /** The limit of the container that it seems to run in. */
  readonly memoryBytes?: number;
  /** One in this many writes to the binlog fails with ENOSPC. With 0, none fails. */
  readonly failingWritePeriod?: number;
  /** The main thread is blocked once for each new id. */
  readonly block: { readonly id: number; readonly lengthMs: number };
}

/** Has the directory with a file `<process>.json` for each state, and a file `<process>.synced` with lines of `inode size`. */
export const MACHINES_VARIABLE = "SWARM_MACHINES";

/** The group that a process runs as, by which the firewall knows its packets. */
export function groupOf(process: string): number {
  return 5000 + 100 * ["node", "manager", "etcd"].findIndex((kind) => process.startsWith(kind)) + numberOf(process);
}
