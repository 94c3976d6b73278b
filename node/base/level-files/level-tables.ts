/**
 * The SST files ("tables") that a LevelDB 1.20 database consists of, as its manifest names them.
 *
 * A manifest is a log (record-log.ts) of edits. An edit is a row of fields, each a tag and its values.
 * Two of them add and remove files:
 *
 *   7 (added), level, number, bytes, smallest key, largest key     07 02 a3 01 …
 *   6 (removed), level, number                                     06 02 a3 01
 */

import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { ByteReader } from "../bytes/byte-reader.ts";
import { messageOf } from "../errors.ts";
import type { DamagedFile } from "./checksum.ts";
import { readPayloads } from "./record-log.ts";

export interface LevelTable {
  readonly path: string;
  readonly sizeBytes: number;
}

interface Manifest {
  /** The size of each SST file, by its number. */
  readonly sizes: Map<number, number>;
  /** The number of the oldest write-ahead log that is still needed, or 0 in a database that was never opened. */
  logNumber: number;
}

const [COMPARATOR, LOG_NUMBER, NEXT_FILE, LAST_SEQUENCE, COMPACT_POINTER, REMOVED, ADDED, , PREVIOUS_LOG] = [
  1, 2, 3, 4, 5, 6, 7, 8, 9,
];

/**
 * Returns the SST files, sorted by number.
 * Returns none if the manifest is unreadable, which LevelDB reports itself when it opens.
 */
export function listLevelTables(location: string): readonly LevelTable[] {
  return [...(readManifest(location)?.sizes ?? [])]
    .sort(([left], [right]) => left - right)
    .map(([number, sizeBytes]) => ({ path: pathOf(location, number, "ldb"), sizeBytes }));
}

/**
 * Returns the write-ahead log that the manifest names, if that file is missing. A truncated manifest looks the same, because
 * it names a log that was deleted long ago. LevelDB would open either without an error, and delete the newer SST files.
 */
export function findMissingLog(location: string): DamagedFile | undefined {
  const number = readManifest(location)?.logNumber ?? 0;
  const path = pathOf(location, number, "log");
  if (number === 0 || existsSync(path)) return undefined;
  return { path, reason: "this write-ahead log is missing, or the manifest is truncated" };
}

function readManifest(location: string): Manifest | undefined {
  try {
    const current = readFileSync(join(location, "CURRENT"), "latin1").trim();
    const manifest: Manifest = { sizes: new Map(), logNumber: 0 };
    for (const edit of readPayloads(readFileSync(join(location, current)))) applyEdit(edit, manifest);
    return manifest;
  } catch {
    return undefined;
  }
}

/** Returns the first SST file that is missing or shorter than the manifest says. It costs one stat per file, and reads no data. */
export function findShortTable(tables: readonly LevelTable[]): DamagedFile | undefined {
  for (const { path, sizeBytes } of tables) {
    try {
      const found = statSync(path).size;
      if (found < sizeBytes) return { path, reason: `it has ${found} of its ${sizeBytes} bytes` };
    } catch (error) {
      return { path, reason: messageOf(error) };
    }
  }
  return undefined;
}

/** LevelDB 1.20, which every release has used, names its SST files `.ldb`. Only RocksDB writes `.sst` files here. */
function pathOf(location: string, number: number, ending: "ldb" | "log"): string {
  return join(location, `${String(number).padStart(6, "0")}.${ending}`);
}

function applyEdit(edit: Buffer, manifest: Manifest): void {
  const { sizes } = manifest;
  const input = new ByteReader((problem) => new RangeError(`the manifest has ${problem}`), edit);
  while (input.remaining > 0) {
    const tag = input.varint();
    switch (tag) {
      case COMPARATOR:
        input.bytes();
        break;
      case LOG_NUMBER:
        manifest.logNumber = input.varint();
        break;
      case NEXT_FILE:
      case LAST_SEQUENCE:
      case PREVIOUS_LOG:
        input.varint();
        break;
      case COMPACT_POINTER:
        input.varint();
        input.bytes();
        break;
      case REMOVED:
        input.varint();
        sizes.delete(input.varint());
        break;
      case ADDED: {
        input.varint();
        const table = input.varint();
        sizes.set(table, input.varint());
        input.bytes();
        input.bytes();
        break;
      }
      default:
        throw input.fault(`an unknown field ${tag}`);
    }
  }
}
