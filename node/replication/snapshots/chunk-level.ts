/** The feature level that a reader of a snapshot's chunk must know. The archiver treats the entries themselves as opaque bytes. */

import { levelOfEntry } from "../../shard/standby/copy-level.ts";
import type { SnapshotChunk } from "../../wire/replication/snapshot.ts";

export function levelOfChunk({ entries }: Pick<SnapshotChunk, "entries">): number {
  let level = 0;
  for (const entry of entries) level = Math.max(level, levelOfEntry(entry));
  return level;
}
