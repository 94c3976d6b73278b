/** The feature level that a reader of a snapshot's chunk must know. The archiver treats the entries themselves as opaque bytes. */

import { levelOfEntry } from "../../shard/standby/copy-level.ts";
import type { SnapshotChunk } from "../../wire/replication/snapshot.ts";

export function levelOfChunk({ entries }: Pick<SnapshotChunk, "entries">): number {
  return entries.reduce((level, entry) => Math.max(level, levelOfEntry(entry)), 0);
}
