/**
 * Memory settings for processes that have less than 512 MiB. The launcher bin/pika and the container image always start Node.js
 * with settings for larger processes.
 * V8 and the allocator read their settings only at startup, and the image has no shell that could choose them.
 * So a small process re-executes itself with the settings in this file.
 */

const SMALL_BELOW_BYTES = 512 * 1024 * 1024;

/**
 * The V8 flag that limits the heap for new objects: its usual value, and the value for a process with little memory.
 * The number is in MiB, and V8's young generation uses three times that amount.
 */
const SEMI_SPACE = { usual: "--max-semi-space-size=16", small: "--max-semi-space-size=4" };

/**
 * malloc's mmap threshold: larger allocations use mmap instead of the heap.
 * The `small` value moves the 64 KiB socket buffers off the heap.
 * There, a few large commands would waste about 10 MiB through fragmentation.
 */
const MAPPED_FROM_BYTES = { usual: "131072", small: "32768" };

export interface StartSettings {
  /** The flags of the Node.js runtime, as in `process.execArgv`. */
  readonly flags: readonly string[];
  readonly environment: NodeJS.ProcessEnv;
}

/**
 * Returns the settings to re-execute with, or undefined to keep the current ones.
 * Only the launcher's default values are replaced.
 */
export function settingsForSmallMemory(
  { flags, environment }: StartSettings,
  memoryBytes: number,
): StartSettings | undefined {
  if (memoryBytes >= SMALL_BELOW_BYTES || !flags.includes(SEMI_SPACE.usual)) return undefined;
  const isUsual = environment.MALLOC_MMAP_THRESHOLD_ === MAPPED_FROM_BYTES.usual;
  return {
    flags: flags.map((flag) => (flag === SEMI_SPACE.usual ? SEMI_SPACE.small : flag)),
    environment: isUsual ? { ...environment, MALLOC_MMAP_THRESHOLD_: MAPPED_FROM_BYTES.small } : environment,
  };
}
