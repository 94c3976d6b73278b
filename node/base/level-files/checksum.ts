/** The checksum of LevelDB's files, and of RocksDB's logs: CRC-32C, stored little-endian after a rotation and an offset. */

import library from "crc-32/crc32c.js";

const MASK_DELTA = 0xa282ead8;

/**
 * Returns the CRC-32C of `bytes`.
 * @param before the CRC of all earlier chunks, when a checksum is computed chunk by chunk.
 */
export function crc32c(bytes: Buffer, before = 0): number {
  return library.buf(bytes, before);
}

export function isStoredChecksum(stored: number, crc: number): boolean {
  return stored === (((crc >>> 15) | (crc << 17)) + MASK_DELTA) >>> 0;
}

/** A file that cannot be read completely and correctly. */
export interface DamagedFile {
  readonly path: string;
  /** The read error, such as `EIO: i/o error, read`, or a description of the corruption and its position. */
  readonly reason: string;
}
