/**
 * The SST files ("tables") that a LevelDB 1.20 database consists of, as its manifest names them.
 *
 * A manifest is a log (record-log.ts) of edits. An edit is a row of fields, each a tag and its values.
 * Two of them add and remove files:
 *
 *   7 (added), level, number, bytes, smallest key, largest key     07 02 a3 01 …
 *   6 (removed), level, number                                     06 02 a3 01
 */

import { readFileSync, statSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { ByteReader } from "../bytes/byte-reader.ts";
import { messageOf } from "../errors.ts";
import type { DamagedFile } from "./checksum.ts";
import { readPayloads } from "./record-log.ts";

export interface LevelTable {
  readonly number: number;
  readonly path: string;
  readonly sizeBytes: number;
}

const [COMPARATOR, LOG_NUMBER, NEXT_FILE, LAST_SEQUENCE, COMPACT_POINTER, REMOVED, ADDED, , PREVIOUS_LOG] = [
  1, 2, 3, 4, 5, 6, 7, 8, 9,
];

/**
 * Returns the SST files, sorted by number.
 * Returns none if the manifest is unreadable, which LevelDB reports itself when it opens.
 */
export function listLevelTables(location: string): readonly LevelTable[] {
  try {
    const current = readFileSync(join(location, "CURRENT"), "latin1").trim();
    return tablesOf(location, readFileSync(join(location, current)));
  } catch {
    return [];
  }
}

/** Like `listLevelTables`, but reads on another thread. */
export async function listLevelTablesInBackground(location: string): Promise<readonly LevelTable[]> {
  try {
    const current = (await readFile(join(location, "CURRENT"), "latin1")).trim();
    return tablesOf(location, await readFile(join(location, current)));
  } catch {
    return [];
  }
}

function tablesOf(location: string, manifest: Buffer): readonly LevelTable[] {
  const sizes = new Map<number, number>();
  for (const edit of readPayloads(manifest)) applyEdit(edit, sizes);
  return [...sizes]
    .sort(([left], [right]) => left - right)
    .map(([number, sizeBytes]) => ({ number, path: tablePath(location, number), sizeBytes }));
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
function tablePath(location: string, number: number): string {
  return join(location, `${String(number).padStart(6, "0")}.ldb`);
}

function applyEdit(edit: Buffer, sizes: Map<number, number>): void {
  const input = new ByteReader((problem) => new RangeError(`the manifest has ${problem}`), edit);
  while (input.remaining > 0) {
    const tag = input.varint();
    switch (tag) {
      case COMPARATOR:
        input.bytes();
        break;
      case LOG_NUMBER:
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
