/** Reports large socket reads and database reads of this thread to limits/buffer-sweeper.ts, which frees their buffers. */

/**
 * The smallest socket read that is reported to the buffer sweeper. Smaller reads contain small commands.
 * Executing those allocates so many objects that normal garbage collection frees their buffers in time.
 */
const LARGE_CHUNK_BYTES = 16 * 1024;

export const largeReads: { listener: ((sizeBytes: number) => void) | undefined } = { listener: undefined };

export function noteChunk(chunk: Buffer): void {
  if (chunk.length >= LARGE_CHUNK_BYTES) largeReads.listener?.(chunk.length);
}

/** Reports values that were read from the database. Their buffers become garbage once the cache has copied them. */
export function noteValues(sizeBytes: number): void {
  largeReads.listener?.(sizeBytes);
}
