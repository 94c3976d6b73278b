/**
 * Closes a database whose memtables cannot be flushed, because the disk is full or a file is damaged. Its write-ahead log has
 * their data. The addon refuses to close such a database or to open its path again, and RocksDB cannot resume after a
 * compaction has filled the disk. The addon's only way to let go of it is `destroy`, which deletes what it finds at the path.
 * So the directory is renamed for that moment.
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

/** Gives the directory its name back, also after a crash. */
export function finishForcedClose(location: string): void {
  if (!existsSync(asideOf(location)) || existsSync(join(location, "CURRENT"))) return;
  rmSync(location, { recursive: true, force: true });
  renameSync(asideOf(location), location);
}

function asideOf(location: string): string {
  return `${location}.closing`;
}
