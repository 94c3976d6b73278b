/**
 * The newest part of the log, held in memory as a list of chunks. A turn's records are encoded directly into it, and entries for
 * followers are read from it without disk access. At the size limit, the oldest chunk is reused.
 * Invariants:
 * - The chunks of a segment are contiguous, except where a large entry was written from its own buffer.
 * - The bytes of a chunk before `writtenBytes` are in the file.
 */

import { type Output, viewOf } from "./entry.ts";
import type { Segment } from "./log-index.ts";

/** The size of a buffer in the log's in-memory tail. It fits in the CPU cache, yet holds the records of many turns. */
const CHUNK_BYTES = 256 * 1024;

export interface Chunk extends Output {
  segment: Segment;
  /** Offset in the segment of the chunk's first byte. */
  baseOffset: number;
  /** The number of bytes at the start of `buf` that hold encoded records. */
  length: number;
  /** `buf[0, writtenBytes)` is in the file. */
  writtenBytes: number;
}

export class LogTail {
  readonly #limitBytes: number;
  #chunks: Chunk[] = [];
  #sizeBytes = 0;
  /** How many chunks were opened since the last write. Only they, and the one before them, can have unwritten bytes. */
  #openedCount = 0;

  /** @param limitBytes the memory limit. Above it, the oldest chunks are dropped, but only if they have been written to the file. */
  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  get chunks(): readonly Chunk[] {
    return this.#chunks;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Adds and returns an empty chunk with room for at least `sizeBytes`. It will hold the bytes of `segment` from `baseOffset` on. */
  open(segment: Segment, baseOffset: number, sizeBytes: number): Chunk {
    const chunk = this.#recycle(sizeBytes) ?? newChunk(segment, Math.max(CHUNK_BYTES, sizeBytes));
    chunk.segment = segment;
    chunk.baseOffset = baseOffset;
    chunk.length = 0;
    chunk.writtenBytes = 0;
    this.#chunks.push(chunk);
    this.#openedCount++;
    this.#sizeBytes += chunk.buf.length;
    return chunk;
  }

  /** The chunk that holds the byte at `offset` of `segment`, if it is in memory. */
  find(segment: Segment, offset: number): Chunk | undefined {
    for (let i = this.#chunks.length - 1; i >= 0; i--) {
      const chunk = this.#chunks[i] as Chunk;
      if (chunk.segment === segment && offset >= chunk.baseOffset && offset < chunk.baseOffset + chunk.length)
        return chunk;
      if (chunk.segment.firstSequence < segment.firstSequence) return undefined;
    }
    return undefined;
  }

  /** The chunks with bytes that are not in the file, oldest first. */
  unwritten(): Chunk[] {
    const chunks: Chunk[] = [];
    for (let i = this.#firstOpenIndex; i < this.#chunks.length; i++) {
      const chunk = this.#chunks[i] as Chunk;
      if (chunk.writtenBytes < chunk.length) chunks.push(chunk);
    }
    return chunks;
  }

  /** Marks all chunks as completely written to the file. */
  noteWritten(): void {
    for (let i = this.#firstOpenIndex; i < this.#chunks.length; i++) {
      const chunk = this.#chunks[i] as Chunk;
      chunk.writtenBytes = chunk.length;
    }
    this.#openedCount = 0;
  }

  get #firstOpenIndex(): number {
    return Math.max(0, this.#chunks.length - 1 - this.#openedCount);
  }

  /** Discards the bytes that have not been written to the file. */
  dropUnwritten(): void {
    while (this.#chunks.length > 0) {
      const last = this.#chunks[this.#chunks.length - 1] as Chunk;
      last.length = last.writtenBytes;
      if (last.length > 0) return;
      this.#chunks.pop();
      this.#sizeBytes -= last.buf.length;
    }
  }

  /**
   * Drops the oldest written chunks until a new chunk fits within the limit.
   * Returns a dropped chunk that can be reused for `sizeBytes`, if any.
   */
  #recycle(sizeBytes: number): Chunk | undefined {
    let reusable: Chunk | undefined;
    while (this.#chunks.length > 0 && this.#sizeBytes + CHUNK_BYTES > this.#limitBytes) {
      const oldest = this.#chunks[0] as Chunk;
      if (oldest.writtenBytes < oldest.length) break;
      this.#chunks.shift();
      this.#sizeBytes -= oldest.buf.length;
      if (oldest.buf.length === CHUNK_BYTES && sizeBytes <= CHUNK_BYTES) reusable = oldest;
    }
    return reusable;
  }
}

function newChunk(segment: Segment, sizeBytes: number): Chunk {
  const buf = Buffer.allocUnsafeSlow(sizeBytes);
  return { buf, view: viewOf(buf), segment, baseOffset: 0, length: 0, writtenBytes: 0 };
}
