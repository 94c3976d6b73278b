/** The files of `lost-writes/` (docs/formats/binlog.md). `pika lost-writes` prints them, and the node never reads them. */

import { codeOf } from "../../base/errors.ts";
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
export async function writeLostWrites(files: FileSystem, directory: string, lost: LostWrites): Promise<string> {
  await files.makeDirectoryInBackground(directory);
  const records = Buffer.concat(lost.bodies.map((body) => frameRecord(body)));
  const stem = `${lost.table}-${lost.slot}-${lost.term}-${lost.firstIndex}${lost.keysPart ? `-keys-${lost.keysPart}` : ""}`;
  let path = `${directory}/${stem}.log`;
  for (let i = 2; !(await tryWrite(files, path, records)); i++) path = `${directory}/${stem}-${i}.log`;
  await files.syncDirectoryInBackground(directory);
  return path;
}

/** Writes and syncs the file. Returns false if it exists with other contents. */
async function tryWrite(files: FileSystem, path: string, bytes: Buffer): Promise<boolean> {
  const found = await readIfPresent(files, path, bytes.length + 1);
  if (found !== undefined) {
    if (!found.equals(bytes)) return false;
    // Write the bytes again. If their sync has failed, they are only in the page cache, and another sync would skip them.
    await files.writeInBackground(path, bytes, { mode: "write", sync: true });
    return true;
  }
  try {
    await files.writeInBackground(path, bytes, { mode: "create", sync: true });
    return true;
  } catch (error) {
    if (codeOf(error) === "EEXIST") return false;
    // Delete the partial file, or each retry on a full disk would leave another.
    await files.removeInBackground(path).catch(() => undefined);
    throw error;
  }
}

async function readIfPresent(files: FileSystem, path: string, maxBytes: number): Promise<Buffer | undefined> {
  const buf = Buffer.allocUnsafe(maxBytes);
  try {
    return buf.subarray(0, await files.readInBackground(path, buf, 0));
  } catch (error) {
    if (codeOf(error) !== "ENOENT") throw error;
    return undefined;
  }
}
