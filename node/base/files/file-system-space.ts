/** The size and the free space of a file system, in bytes. */

import { type StatsFs, statfsSync } from "node:fs";

export interface FileSystemSpace {
  /** The free space that a process without root may use. */
  readonly availableBytes: number;
  readonly sizeBytes: number;
}

type Statfs = (path: string) => Pick<StatsFs, "bavail" | "blocks" | "bsize" | "frsize">;

/** @throws the error of `statfs`. */
export function measureFileSystem(path: string, statfs: Statfs = statfsSync): FileSystemSpace {
  const { bavail, blocks, bsize, frsize } = statfs(path);
  // Blocks are counted in `frsize`. `bsize` is the preferred transfer size, which is 256 times larger on Docker Desktop's mounts.
  const blockBytes = frsize || bsize;
  return { availableBytes: bavail * blockBytes, sizeBytes: blocks * blockBytes };
}
