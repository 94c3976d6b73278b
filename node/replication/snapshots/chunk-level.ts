/**
 * Computes the feature level that is needed to read a snapshot chunk.
 * It is for the archiver, which treats the chunk's entries as opaque bytes.
 */

import { levelOfEntry } from "../../shard/standby/copy-level.ts";
import type { SnapshotChunk } from "../../wire/replication/snapshot.ts";

export function levelOfChunk({ entries }: Pick<SnapshotChunk, "entries">): number {
  let level = 0;
  for (const entry of entries) level = Math.max(level, levelOfEntry(entry));
  return level;
}
