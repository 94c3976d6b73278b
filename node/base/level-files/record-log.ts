/**
 * The log format that LevelDB and RocksDB share, for write-ahead logs and manifests. Neither reports a damaged record when it
 * opens a database: LevelDB skips it, and RocksDB drops it with all that follows. So the logs are checked here first.
 *
 * A log consists of blocks of 32 KiB. A block holds records, and ends with zeros if less than a header is left:
 *
 *   checksum u32 (of kind and payload), length u16, kind u8 (1 whole, 2 first, 3 middle, 4 last part), payload
 *   b8 5d 4e 4b  03 00  01  66 6f 6f
 *
 * A crash can leave the last write incomplete. That is not damage: the file then ends early, or has sectors of zeros.
 */

import { open, readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { codeOf, messageOf } from "../errors.ts";
import { crc32c, type DamagedFile, isStoredChecksum } from "./checksum.ts";

const BLOCK_BYTES = 32 * 1024;
const HEADER_BYTES = 7;
const SECTOR_BYTES = 512;
const READ_BYTES = 8 * BLOCK_BYTES;
const [WHOLE, FIRST, , LAST] = [1, 2, 3, 4];
const ZEROS = Buffer.alloc(SECTOR_BYTES);

interface LogRecord {
  /** The offset of the record's header in the buffer that was passed to `readRecords`. */
  readonly at: number;
  readonly state: "valid" | "torn" | "damaged";
  readonly kind: number;
  readonly payload: Buffer;
}

/** The payloads of a log with their parts joined, up to the first record that is not valid. */
export function* readPayloads(log: Buffer): Generator<Buffer> {
  let parts: Buffer[] = [];
  for (const { state, kind, payload } of readRecords(log)) {
    if (state !== "valid") return;
    if (kind === WHOLE || kind === FIRST) parts = [];
    parts.push(payload);
    if (kind === WHOLE || kind === LAST) yield Buffer.concat(parts);
  }
}

/** Checks the manifest and the write-ahead logs of a database that is not open. A missing directory has no damage. */
export async function findDamagedLog(location: string): Promise<DamagedFile | undefined> {
  const names = await readdir(location).catch(() => [] as string[]);
  const manifest = (await readFile(join(location, "CURRENT"), "latin1").catch(() => "")).trim();
  for (const name of names.filter((name) => name === manifest || /^\d+\.log$/.test(name))) {
    const path = join(location, name);
    try {
      const offset = await findDamagedRecord(path);
      if (offset !== undefined) return { path, reason: `the record at offset ${offset} has a wrong checksum` };
    } catch (error) {
      // A file that has vanished is not damage.
      // Another process has the database open, which the caller finds out when it opens the database.
      if (codeOf(error) !== "ENOENT") return { path, reason: messageOf(error) };
    }
  }
  return undefined;
}

async function findDamagedRecord(path: string): Promise<number | undefined> {
  await using file = await open(path, "r");
  const bytes = Buffer.allocUnsafeSlow(READ_BYTES);
  let tornOffset: number | undefined;
  for (let offset = 0; ; offset += READ_BYTES) {
    const { bytesRead } = await file.read(bytes, 0, READ_BYTES, offset);
    for (const { at, state, kind } of readRecords(bytes.subarray(0, bytesRead))) {
      if (state === "torn") tornOffset ??= offset + at;
      else if (state === "damaged") return tornOffset ?? offset + at;
      // A valid write follows the torn record. A crash can tear only the last write, so this is damage.
      else if (tornOffset !== undefined && (kind === WHOLE || kind === FIRST)) return tornOffset;
    }
    if (bytesRead < READ_BYTES) return undefined;
  }
}

/**
 * Yields the records in a part of a log file, including torn and damaged ones.
 * @param log must start at a block boundary, and end at a block boundary or at the end of the file.
 */
function* readRecords(log: Buffer): Generator<LogRecord> {
  for (let start = 0; start < log.length; start += BLOCK_BYTES) {
    const block = log.subarray(start, start + BLOCK_BYTES);
    for (let at = 0; at + HEADER_BYTES <= block.length;) {
      const length = block.readUInt16LE(at + 4);
      const end = at + HEADER_BYTES + length;
      const state = isValid(block, at, length) ? "valid" : isTorn(block, at, length) ? "torn" : "damaged";
      yield { at: start + at, state, kind: block[at + 6] as number, payload: block.subarray(at + HEADER_BYTES, end) };
      // A header of zeros was never written, so its length cannot locate the next record. Skip to the next block.
      if (state !== "valid" && isZero(block, at)) break;
      at = end;
    }
  }
}

function isValid(block: Buffer, at: number, length: number): boolean {
  const end = at + HEADER_BYTES + length;
  return end <= block.length && isStoredChecksum(block.readUInt32LE(at), crc32c(block.subarray(at + 6, end)));
}

function isTorn(block: Buffer, at: number, length: number): boolean {
  // A flipped bit in the length can make a complete record look truncated.
  // If the checksum matches with one bit of the length flipped back, the record is corrupt and not a torn write.
  for (let bit = 1; bit <= 0x8000; bit *= 2) if (isValid(block, at, length ^ bit)) return false;
  const end = at + HEADER_BYTES + length;
  if (end > block.length && end <= BLOCK_BYTES) return true;
  for (let from = at; from < Math.min(end, block.length); from = endOfSector(from)) {
    if (isZero(block, from)) return true;
  }
  return false;
}

/** Whether there are only zeros from here to the end of the sector. */
function isZero(block: Buffer, from: number): boolean {
  const bytes = block.subarray(from, endOfSector(from));
  return bytes.equals(ZEROS.subarray(0, bytes.length));
}

function endOfSector(offset: number): number {
  return offset - (offset % SECTOR_BYTES) + SECTOR_BYTES;
}
