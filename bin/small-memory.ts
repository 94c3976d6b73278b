/**
 * Settings of V8 and malloc for a process that has less than 512 MiB of memory.
 * The script bin/pika and the container image always start Node.js with settings for more memory.
 * The image cannot choose between the two, because it has no shell.
 * The settings are read only at startup, so a process with little memory re-executes itself to change them.
 */

const SMALL_BELOW_BYTES = 512 * 1024 * 1024;

/**
 * The V8 flag that limits the heap for new objects: its usual value, and the value for a process with little memory.
 * The number is in MiB, and V8's young generation uses three times that amount.
 */
const SEMI_SPACE = { usual: "--max-semi-space-size=16", small: "--max-semi-space-size=4" };

/**
 * The values of MALLOC_MMAP_THRESHOLD_, the size from which malloc uses mmap instead of the heap.
 * With the `small` value, the 64 KiB socket buffers use mmap too. On the heap they cause fragmentation, which wastes about 10 MiB
 * after a few large commands.
 */
const MAPPED_FROM_BYTES = { usual: "131072", small: "32768" };

export interface StartSettings {
  /** The flags of the Node.js runtime, as in `process.execArgv`. */
  readonly flags: readonly string[];
  readonly environment: NodeJS.ProcessEnv;
}

/**
 * Returns the flags and the environment with which a process that has little memory re-executes itself.
 * Returns undefined if it need not.
 * Only the defaults from the script bin/pika are replaced, so values that the user has set are kept.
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
