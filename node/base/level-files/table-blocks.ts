/**
 * Verifies the checksums of a LevelDB SST file, which the package classic-level never does. It reads with read(2), which
 * returns an error where a mapped page would end the process with SIGBUS.
 *
 *   file     data blocks, filter block, meta block, index block, footer
 *   block    content, compression u8 (0 none, 1 Snappy), checksum u32 (of content and compression)
 *   footer   handle of the meta block, handle of the index block, zeros up to 40 bytes, magic u64
 *   handle   offset varint, length of the content varint
 *
 * The meta and index blocks list the handles of the other blocks as the values of their entries:
 *
 *   entry    shared key length varint, unshared key length varint, value length varint, unshared key, value
 *   content  entries, restart offsets u32 each, their count u32
 */

import { type FileHandle, open } from "node:fs/promises";
import { createRequire } from "node:module";
import { ByteReader } from "../bytes/byte-reader.ts";
import { codeOf, messageOf } from "../errors.ts";
import { crc32c, type DamagedFile, isStoredChecksum } from "./checksum.ts";
import type { LevelTable } from "./level-tables.ts";

/** The package has no types. */
const snappy: { uncompress(compressed: Buffer): Buffer } = createRequire(import.meta.url)("snappyjs");

const FOOTER_BYTES = 48;
const MAGIC = 0xdb4775248b80fb57n;
const CHECKSUM_BYTES = 4;
/** How much of a file is read at a time. Checksumming that much takes this thread about a third of a millisecond. */
const PART_BYTES = 256 * 1024;

/** The file range of a block's content and compression byte. The checksum starts at `end`. */
interface Block {
  readonly start: number;
  readonly end: number;
}

/**
 * Verifies the block checksums of an SST file, and returns the damage, if any.
 * A missing file is not damage, because a compaction has moved its data elsewhere.
 */
export async function verifyTable({ path, sizeBytes }: LevelTable): Promise<DamagedFile | undefined> {
  const into = Buffer.allocUnsafeSlow(PART_BYTES);
  try {
    await using file = await open(path, "r");
    let part = { start: 0, end: 0 };
    for (const block of await listBlocks(file, sizeBytes)) {
      let crc = 0;
      for (let at = block.start; ;) {
        if (at < part.start || at + CHECKSUM_BYTES > part.end) {
          part = { start: at, end: Math.min(sizeBytes, at + into.length) };
          await readFully(file, into.subarray(0, part.end - at), at);
        }
        if (at === block.end) break;
        const end = Math.min(block.end, part.end);
        crc = crc32c(into.subarray(at - part.start, end - part.start), crc);
        at = end;
      }
      if (!isStoredChecksum(into.readUInt32LE(block.end - part.start), crc)) throw wrongChecksum(block);
    }
    return undefined;
  } catch (error) {
    return codeOf(error) === "ENOENT" ? undefined : { path, reason: messageOf(error) };
  }
}

/** Returns the data blocks and the filter block, in file order. It also verifies the index and meta blocks, which list them. */
async function listBlocks(file: FileHandle, sizeBytes: number): Promise<readonly Block[]> {
  const footer = await readFully(file, Buffer.alloc(FOOTER_BYTES), sizeBytes - FOOTER_BYTES);
  if (footer.readBigUInt64LE(FOOTER_BYTES - 8) !== MAGIC) throw new Error("its footer is damaged");
  const input = new ByteReader((problem) => new Error(`its footer has ${problem}`), footer);
  const [meta, index] = [readHandle(input, sizeBytes), readHandle(input, sizeBytes)];
  const blocks: Block[] = [];
  for (const list of [index, meta]) {
    const content = await readContent(file, list);
    const entriesBytes = content.length - 4 * (content.readUInt32LE(content.length - 4) + 1);
    const entries = new ByteReader(
      (problem) => new Error(`its index has ${problem}`),
      content.subarray(0, entriesBytes),
    );
    while (entries.remaining > 0) {
      const [, keyBytes] = [entries.varint(), entries.varint(), entries.varint()];
      entries.skip(keyBytes);
      blocks.push(readHandle(entries, sizeBytes));
    }
  }
  return blocks;
}

function readHandle(input: ByteReader, fileBytes: number): Block {
  const start = input.varint();
  const end = start + input.varint() + 1;
  if (end + CHECKSUM_BYTES > fileBytes) throw input.fault("a block beyond the end of the file");
  return { start, end };
}

async function readContent(file: FileHandle, block: Block): Promise<Buffer> {
  const length = block.end - block.start;
  const bytes = await readFully(file, Buffer.allocUnsafe(length + CHECKSUM_BYTES), block.start);
  if (!isStoredChecksum(bytes.readUInt32LE(length), crc32c(bytes.subarray(0, length)))) throw wrongChecksum(block);
  const content = bytes.subarray(0, length - 1);
  return bytes[length - 1] === 0 ? content : snappy.uncompress(content);
}

async function readFully(file: FileHandle, into: Buffer, offset: number): Promise<Buffer> {
  const { bytesRead } = await file.read(into, 0, into.length, offset);
  if (bytesRead < into.length) throw new Error(`it ends before offset ${offset + into.length}`);
  return into;
}

function wrongChecksum({ start }: Block): Error {
  return new Error(`the block at offset ${start} has a wrong checksum`);
}
