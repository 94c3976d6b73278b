/** How many I/O threads a node has, and what each one costs. Nodes and the operator use the same figures. */

const MIB = 1024 * 1024;

export const IO_THREAD_NAME = "pika-io";
/** The memory of one I/O thread: its heap and code, its two ring buffers, and its spare buffers. */
export const IO_THREAD_BYTES = 24 * MIB;
/** The value of the option that leaves the choice to the node. */
export const AUTOMATIC_IO_THREADS = -1;

const DEFAULT_COUNT = 2;
/** A node with fewer cores starts no I/O threads by default, because they would compete with the command thread for CPU. */
const LEAST_CORES = 3;
/** A node with less memory starts no I/O threads by default. */
const LEAST_MEMORY_BYTES = 512 * MIB;

export function countIoThreads(
  option: number,
  limits: { readonly cores: number; readonly memoryBytes: number },
): number {
  if (option !== AUTOMATIC_IO_THREADS) return option;
  return limits.cores >= LEAST_CORES && limits.memoryBytes >= LEAST_MEMORY_BYTES ? DEFAULT_COUNT : 0;
}
