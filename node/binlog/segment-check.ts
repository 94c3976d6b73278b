/** Verifies the checksums of a segment's records on disk, for the background check. It reads on the thread pool, in parts. */

import { open } from "node:fs/promises";
import { crc32 } from "../base/bytes/crc32.ts";
import { codeOf } from "../base/errors.ts";
import type { Pace } from "../base/time/pace.ts";
import type { Segment } from "./log-index.ts";
import { corruptRecordError } from "./reader.ts";
import { decodeSegmentHeader, RECORD_HEADER_BYTES, SEGMENT_HEADER_BYTES } from "./segment.ts";

const PART_BYTES = 256 * 1024;

/**
 * Reads a segment file and verifies its header and the CRC of each record. Records appended during the check are not covered.
 * It is not an error if the file has been deleted.
 * @param pause is awaited between reads, with the number of bytes last read.
 * @param pace limits the time that the check takes on the main thread.
 * @throws OperatingError `BinlogCorrupt`, or the disk's error.
 */
export async function checkSegment(
  { path, sizeBytes }: Segment,
  pause: (sizeBytes: number) => Promise<void>,
  pace: Pace,
): Promise<void> {
  await using file = await open(path, "r").catch((error: unknown) => {
    if (codeOf(error) !== "ENOENT") throw error;
    return undefined;
  });
  if (!file) return;
  const part = Buffer.allocUnsafeSlow(PART_BYTES);
  let [start, end] = [0, 0];
  const load = async (at: number, wantedBytes: number, record: number): Promise<void> => {
    await pause(end - start);
    const { bytesRead } = await file.read(part, 0, Math.min(PART_BYTES, sizeBytes - at), at);
    if (bytesRead < wantedBytes) throw corruptRecordError(path, record);
    [start, end] = [at, at + bytesRead];
    if (pace.isOver()) await pace.nextSlice();
  };
  if (sizeBytes < SEGMENT_HEADER_BYTES) return;
  await load(0, SEGMENT_HEADER_BYTES, 0);
  if (decodeSegmentHeader(part.subarray(0, SEGMENT_HEADER_BYTES), path) === undefined)
    throw corruptRecordError(path, 0);
  for (let record = SEGMENT_HEADER_BYTES; record < sizeBytes;) {
    if (record + RECORD_HEADER_BYTES > end) await load(record, RECORD_HEADER_BYTES, record);
    const recordEnd = record + RECORD_HEADER_BYTES + part.readUInt32BE(record - start);
    const expected = part.readUInt32BE(record - start + 4);
    if (recordEnd > sizeBytes) throw corruptRecordError(path, record);
    let crc = 0;
    for (let at = record + RECORD_HEADER_BYTES; at < recordEnd; at = Math.min(recordEnd, end)) {
      if (at === end) await load(at, 1, record);
      crc = crc32(part, at - start, Math.min(recordEnd, end) - start, crc);
    }
    if (crc !== expected) throw corruptRecordError(path, record);
    record = recordEnd;
  }
}
