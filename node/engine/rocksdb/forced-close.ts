/**
 * Closes a database whose memtables cannot be flushed, because the disk is full or a file is damaged.
 * Their data is safe in the write-ahead log.
 * The addon refuses to close such a database or to reopen its path, and RocksDB cannot resume after a compaction has filled the
 * disk.
 * Only `destroy` releases the database, but it also deletes the files at the path. So the directory is renamed during that call.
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
