/**
 * The launcher and the image start Node with settings for at least 512 MiB of memory. V8 and the allocator cannot change these
 * settings later, and the image has no shell to choose others. A process with less memory therefore re-executes itself with the
 * smaller settings in this file.
 */

const SMALL_BELOW_BYTES = 512 * 1024 * 1024;

/** V8's semi-space size in MiB. The young generation takes three times as much. */
const SEMI_SPACE = { usual: "--max-semi-space-size=16", small: "--max-semi-space-size=4" };

/**
 * The size from which malloc uses mmap instead of its heap. With the small value, the 64 KiB socket buffers use mmap.
 * On the heap, the buffers of a few large commands would waste about 10 MiB through fragmentation.
 */
const MAPPED_FROM_BYTES = { usual: "131072", small: "32768" };

export interface StartSettings {
  /** Node's own flags. */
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
