/**
 * The table files that a LevelDB database consists of, as its manifest names them (LevelDB 1.20: its log format and
 * version edits), and whether they can be read: with read(2), which answers with an error where a page that is mapped ends
 * the process by SIGBUS. The database is not open meanwhile, or these are the tables that it had when it was opened.
 *
 * A manifest is a log: blocks of 32 KiB, in them records of a header (checksum u32, length u16, kind u8: whole, first, middle,
 * last) and their part of an edit. An edit is a row of fields, each a tag and its values; tables that it adds and removes:
 *
 *   7 (added), level, number, bytes, smallest key, largest key     07 02 a3 01 …
 *   6 (removed), level, number                                     06 02 a3 01
 */

import { readFileSync, statSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { join } from "node:path";
import { ByteReader } from "../base/byte-reader.ts";
import { codeOf, messageOf } from "../base/errors.ts";

export interface LevelTable {
  readonly number: number;
  readonly path: string;
  readonly sizeBytes: number;
}

/** A file that cannot be read whole. */
export interface DamagedFile {
  readonly path: string;
  /** `EIO: i/o error, read`, or what is missing. */
  readonly reason: string;
}

const BLOCK_BYTES = 32 * 1024;
const HEADER_BYTES = 7;
const [WHOLE, FIRST, , LAST] = [1, 2, 3, 4];
const [COMPARATOR, LOG_NUMBER, NEXT_FILE, LAST_SEQUENCE, COMPACT_POINTER, REMOVED, ADDED, , PREVIOUS_LOG] = [
  1, 2, 3, 4, 5, 6, 7, 8, 9,
];

/** The tables in the order of their numbers; none where there is no manifest that can be read: LevelDB says why then. */
export function listLevelTables(location: string): readonly LevelTable[] {
  const sizes = new Map<number, number>();
  try {
    const current = readFileSync(join(location, "CURRENT"), "latin1").trim();
    for (const edit of readRecords(readFileSync(join(location, current)))) applyEdit(edit, sizes);
  } catch {
    return [];
  }
  return [...sizes]
    .sort(([left], [right]) => left - right)
    .map(([number, sizeBytes]) => ({ number, path: tablePath(location, number), sizeBytes }));
}

/** A table that is gone or shorter than it was, which costs a look at each and no reading. */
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

/** Reads a table whole, a part at a time; `pause` is awaited behind each. Answers the damage, if there is one. */
export async function readTable(
  table: LevelTable,
  into: Buffer,
  pause: () => Promise<void>,
): Promise<DamagedFile | undefined> {
  let file: FileHandle | undefined;
  try {
    file = await open(table.path, "r");
    for (let offset = 0; ; offset += into.length) {
      const { bytesRead } = await file.read(into, 0, into.length, offset);
      if (bytesRead < into.length) return undefined;
      await pause();
    }
  } catch (error) {
    // Removed: its data are in other tables since.
    return codeOf(error) === "ENOENT" ? undefined : { path: table.path, reason: messageOf(error) };
  } finally {
    await file?.close();
  }
}

/** Files of a database that another version of LevelDB made may end in .sst. */
function tablePath(location: string, number: number): string {
  return join(location, `${String(number).padStart(6, "0")}.ldb`);
}

/** The whole records of a log; a torn end is left out. */
function* readRecords(log: Buffer): Generator<Buffer> {
  let parts: Buffer[] = [];
  for (let at = 0; at + HEADER_BYTES <= log.length; ) {
    const roomBytes = BLOCK_BYTES - (at % BLOCK_BYTES);
    if (roomBytes < HEADER_BYTES) {
      at += roomBytes;
      continue;
    }
    const [length, kind] = [log.readUInt16LE(at + 4), log[at + 6] as number];
    const end = at + HEADER_BYTES + length;
    if (kind === 0 || end > log.length) return;
    if (kind === WHOLE || kind === FIRST) parts = [];
    parts.push(log.subarray(at + HEADER_BYTES, end));
    if (kind === WHOLE || kind === LAST) yield Buffer.concat(parts);
    at = end;
  }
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
