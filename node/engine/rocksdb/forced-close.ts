/**
 * Force-closes a database that cannot flush its memtables, because the disk is full or a file is damaged.
 * The write-ahead log has the memtables' content. Only the batches of a failed bulk write are lost, and their caller expects that.
 *
 * The database must be reopened, because RocksDB cannot resume after a compaction has filled the disk.
 * But the addon refuses to close it, or to open its path again. Only `destroy` releases it, and that also deletes the files at
 * its path. So the directory is renamed during that call. `location` must therefore be the directory itself, and not a link.
 */

import { existsSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { NativeDatabase } from "./binding.ts";

export function forceClose(database: NativeDatabase, location: string): void {
  renameSync(location, asideOf(location));
  try {
    database.destroy();
  } finally {
    finishForcedClose(location);
  }
}

/** Restores the name of a directory that `forceClose` has renamed. It also recovers from a crash during `forceClose`. */
export function finishForcedClose(location: string): void {
  if (!existsSync(asideOf(location)) || existsSync(join(location, "CURRENT"))) return;
  rmSync(location, { recursive: true, force: true });
  renameSync(asideOf(location), location);
}

function asideOf(location: string): string {
  return `${location}.closing`;
}
