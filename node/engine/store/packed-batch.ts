/**
 * A batch that encodes its puts and deletes into chunks of bytes, which can be transferred to another thread without copying.
 *
 *   entry   key length u32, value length u32 (0xffffffff for a delete), key, value; integers are little-endian
 *
 * Example: 01 00 00 00  02 00 00 00  6b  76 76 sets the key `k` to `vv`.
 */

import { assert } from "../../base/assert.ts";
import { EntryView } from "../../base/bytes/entry-view.ts";
import type { StoreBatch, StoreEntry } from "./store.ts";

const HEADER_BYTES = 8;
const DELETE = 0xffff_ffff;
const FIRST_CHUNK_BYTES = 2 * 1024;
/**
 * The largest size of a chunk, unless one entry needs more. It is below the size from which the allocator uses mmap.
 * With mmap, the kernel would have to zero new memory pages for each chunk.
 */
const MAX_CHUNK_BYTES = 30 * 1024;

/** The bytes of a packed batch. Each chunk has its own ArrayBuffer. */
export type Chunks = readonly Uint8Array<ArrayBuffer>[];

/** Receives the offsets of one entry in its chunk. The value spans `keyEnd` to `valueEnd`. For a delete, `valueEnd` is undefined. */
export type EntryVisitor = (keyStart: number, keyEnd: number, valueEnd: number | undefined) => void;

export class PackedBatch implements StoreBatch {
  sizeBytes = 0;
  operationCount = 0;
  #full: Uint8Array<ArrayBuffer>[] | undefined = [];
  #chunk = Buffer.alloc(0);
  #length = 0;

  put(key: Buffer, value: Buffer): void {
    const at = this.#begin(key, value.length, value.length);
    this.#chunk.set(value, at);
  }

  delete(key: Buffer): void {
    this.#begin(key, 0, DELETE);
  }

  discard(): void {
    freeChunks(this.take());
  }

  /** Ends the batch and returns its chunks. */
  take(): Chunks {
    const chunks = this.#endChunk();
    this.#full = undefined;
    return chunks;
  }

  /** Appends an entry's header and key, and reserves room for its value. Returns the value's offset in `#chunk`. */
  #begin(key: Buffer, valueBytes: number, lengthField: number): number {
    const entryBytes = HEADER_BYTES + key.length + valueBytes;
    if (this.#length + entryBytes > this.#chunk.length) {
      const chunkBytes = Math.min(MAX_CHUNK_BYTES, Math.max(FIRST_CHUNK_BYTES, 4 * this.#chunk.length));
      this.#endChunk();
      this.#chunk = Buffer.allocUnsafeSlow(Math.max(chunkBytes, entryBytes));
    }
    const at = this.#length;
    this.#chunk.writeUInt32LE(key.length, at);
    this.#chunk.writeUInt32LE(lengthField, at + 4);
    this.#chunk.set(key, at + HEADER_BYTES);
    this.#length += entryBytes;
    this.sizeBytes += key.length + valueBytes;
    this.operationCount++;
    return at + HEADER_BYTES + key.length;
  }

  #endChunk(): Chunks {
    assert(this.#full !== undefined, "a batch is written or discarded once, at its end");
    if (this.#length > 0) this.#full.push(new Uint8Array(this.#chunk.buffer, 0, this.#length));
    this.#chunk = Buffer.alloc(0);
    this.#length = 0;
    return this.#full;
  }
}

export function bufferOf(chunk: Uint8Array): Buffer {
  return Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
}

export function forEachEntry(chunk: Buffer, visit: EntryVisitor): void {
  for (let at = 0; at < chunk.length;) {
    const keyEnd = at + HEADER_BYTES + chunk.readUInt32LE(at);
    const valueBytes = chunk.readUInt32LE(at + 4);
    const valueEnd = valueBytes === DELETE ? undefined : keyEnd + valueBytes;
    visit(at + HEADER_BYTES, keyEnd, valueEnd);
    at = valueEnd ?? keyEnd;
  }
}

/** Returns the keys and values of a packed batch's puts, and skips its deletes. The entries point into `chunks`. */
export function entriesOf(chunks: Chunks): StoreEntry[] {
  const entries: StoreEntry[] = [];
  for (const chunk of chunks.map(bufferOf)) {
    forEachEntry(chunk, (keyStart, keyEnd, valueEnd) => {
      if (valueEnd !== undefined) entries.push(new EntryView(chunk, keyStart, keyEnd, keyEnd, valueEnd));
    });
  }
  return entries;
}

/** Frees the chunks' memory now, without waiting for a garbage collection. */
export function freeChunks(chunks: Chunks): void {
  for (const { buffer } of chunks) buffer.transfer(0);
}
