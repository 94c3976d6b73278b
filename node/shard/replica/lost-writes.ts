/** The files of `lost-writes/` (docs/formats/binlog.md). `pika lost-writes` prints them, and the node never reads them. */

import type { FileSystem } from "../../binlog/file-system.ts";
import { frameRecord } from "../../binlog/segment.ts";

export interface LostWrites {
  readonly table: number;
  readonly slot: number;
  readonly firstIndex: number;
  readonly term: number;
  readonly bodies: readonly Buffer[];
  /** Set if the file is part of a dump of the replica's keys (copies/key-entries.ts). It numbers the dump's files from 1. */
  readonly keysPart?: number;
}

/**
 * Writes a lost-writes file durably, and returns its path. It never overwrites: different contents get a new name.
 * An identical file is reused, as after a crash between saving a tail and cutting the log.
 */
export function writeLostWrites(files: FileSystem, directory: string, lost: LostWrites): string {
  files.makeDirectory(directory);
  const records = Buffer.concat(lost.bodies.map((body) => frameRecord(body)));
  const stem = `${lost.table}-${lost.slot}-${lost.term}-${lost.firstIndex}${lost.keysPart ? `-keys-${lost.keysPart}` : ""}`;
  const taken = new Set(files.list(directory));
  let path = `${directory}/${stem}.log`;
  for (let i = 2; taken.has(path.slice(directory.length + 1)) && !holds(files, path, records); i++) {
    path = `${directory}/${stem}-${i}.log`;
  }
  const isThere = taken.has(path.slice(directory.length + 1));
  const file = files.open(path, isThere ? "write" : "create");
  try {
    if (!isThere) file.write(records, { start: 0, end: records.length }, 0);
    file.syncNow();
  } catch (error) {
    // Delete the partial file, or each retry on a full disk would leave another.
    if (!isThere) files.remove(path);
    throw error;
  } finally {
    file.close();
  }
  files.syncDirectory(directory);
  return path;
}

function holds(files: FileSystem, path: string, bytes: Buffer): boolean {
  const file = files.open(path, "read");
  try {
    if (file.sizeBytes() !== bytes.length) return false;
    const found = Buffer.alloc(bytes.length);
    return file.read(found, 0) === bytes.length && found.equals(bytes);
  } finally {
    file.close();
  }
}
