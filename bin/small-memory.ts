/**
 * The launcher and the image start Node with settings for 512 MiB and more. Neither V8 nor the allocator can change them
 * later, and the image has no shell that could choose. So a process with less memory restarts itself with those given here.
 */

const SMALL_BELOW_BYTES = 512 * 1024 * 1024;

/** Young objects take three times this many MiB. */
const SEMI_SPACE = { usual: "--max-semi-space-size=16", small: "--max-semi-space-size=4" };

/** The small one keeps the sockets' buffers of 64 KiB out of the heap, where a few large commands would leave some 10 MiB of gaps. */
const MAPPED_FROM_BYTES = { usual: "131072", small: "32768" };

export interface StartSettings {
  /** Node's own flags. */
  readonly flags: readonly string[];
  readonly environment: NodeJS.ProcessEnv;
}

/** The settings to start anew with, or undefined where the present ones stay. Only the usual values are exchanged. */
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
