/**
 * The set of names that an export has written. A scan may repeat a key or an element, and Redis refuses a file with duplicates.
 * Memory is bounded, because a large set spills to an unlinked temporary file, at up to 100 bytes per name.
 *
 * The set is a hash table of 128-bit digests. The first bits of a digest choose its bucket.
 * When one bucket is full, every bucket is split in two by the next bit. A split reads and writes the table sequentially.
 */

import { hash } from "node:crypto";
import { TemporaryFile } from "./temporary-file.ts";

type Table = Pick<TemporaryFile, "read" | "write" | "close">;

const DIGEST_BYTES = 16;
const BUCKET_BYTES = 64 * DIGEST_BYTES;
const SPLIT_BYTES = 256 * BUCKET_BYTES;
const MEMORY_BYTES = 4 * 1024 * 1024;

export class NameSet {
  readonly #besidePath: string;
  readonly #memoryBytes: number;
  readonly #bucket = Buffer.alloc(BUCKET_BYTES);
  #table: Table = createMemoryTable(BUCKET_BYTES);
  #bucketCount = 1;

  /** @param besidePath the hash table spills to this file's directory when it outgrows `memoryBytes`. */
  constructor(besidePath: string, memoryBytes = MEMORY_BYTES) {
    this.#besidePath = besidePath;
    this.#memoryBytes = memoryBytes;
  }

  /**
   * Adds a name. Returns false if the set already has it. @throws OperatingError `NotWritten`
   * if the temporary file cannot be written.
   */
  add(name: Buffer): boolean {
    const digest = hash("sha256", name, "buffer").subarray(0, DIGEST_BYTES);
    // Make the digest's last byte non-zero, because 0 marks a free entry in a bucket.
    digest[DIGEST_BYTES - 1] = (digest[DIGEST_BYTES - 1] as number) | 1;
    const bucket = this.#bucket;
    for (;;) {
      const offset = bucketOf(digest, 0, this.#bucketCount) * BUCKET_BYTES;
      this.#table.read(bucket, offset);
      let at = 0;
      for (; at < BUCKET_BYTES && isUsed(bucket, at); at += DIGEST_BYTES) {
        if (bucket[at + 8] === digest[8] && digest.compare(bucket, at, at + DIGEST_BYTES) === 0) return false;
      }
      if (at < BUCKET_BYTES) {
        this.#table.write(digest, offset + at);
        return true;
      }
      this.#split();
    }
  }

  close(): void {
    this.#table.close();
  }

  #split(): void {
    const old = this.#table;
    const oldBytes = this.#bucketCount * BUCKET_BYTES;
    const isSmall = 2 * oldBytes <= this.#memoryBytes;
    this.#table = isSmall ? createMemoryTable(2 * oldBytes) : new TemporaryFile(this.#besidePath).unlink();
    this.#bucketCount *= 2;
    try {
      const buckets = Buffer.allocUnsafe(Math.min(SPLIT_BYTES, oldBytes));
      for (let offset = 0; offset < oldBytes; offset += buckets.length) {
        old.read(buckets, offset);
        this.#table.write(splitBuckets(buckets, this.#bucketCount), 2 * offset);
      }
    } finally {
      old.close();
    }
  }
}

function splitBuckets(buckets: Buffer, newCount: number): Buffer {
  const out = Buffer.alloc(2 * buckets.length);
  for (let start = 0; start < buckets.length; start += BUCKET_BYTES) {
    let low = 2 * start;
    let high = low + BUCKET_BYTES;
    for (let at = start; at < start + BUCKET_BYTES && isUsed(buckets, at); at += DIGEST_BYTES) {
      if (bucketOf(buckets, at, newCount) % 2 === 0) low += buckets.copy(out, low, at, at + DIGEST_BYTES);
      else high += buckets.copy(out, high, at, at + DIGEST_BYTES);
    }
  }
  return out;
}

function bucketOf(digests: Buffer, at: number, bucketCount: number): number {
  return Math.floor((digests.readUIntBE(at, 6) / 2 ** 48) * bucketCount);
}

function isUsed(digests: Buffer, at: number): boolean {
  return digests[at + DIGEST_BYTES - 1] !== 0;
}

function createMemoryTable(sizeBytes: number): Table {
  const memory = Buffer.alloc(sizeBytes);
  return {
    read: (out, offset) => void memory.copy(out, 0, offset),
    write: (bytes, offset) => void bytes.copy(memory, offset),
    close: () => {},
  };
}
