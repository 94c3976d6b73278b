/** Reports large socket reads and database reads of this thread to limits/buffer-sweeper.ts, which frees their buffers. */

/** Shorter chunks are not reported. They hold small commands, which allocate enough objects to trigger garbage collection anyway. */
const LARGE_CHUNK_BYTES = 16 * 1024;

export const largeReads: { listener: ((sizeBytes: number) => void) | undefined } = { listener: undefined };

export function noteChunk(chunk: Buffer): void {
  if (chunk.length >= LARGE_CHUNK_BYTES) largeReads.listener?.(chunk.length);
}

/** Reports values that were read from the database. Their buffers become garbage once the cache has copied them. */
export function noteValues(sizeBytes: number): void {
  largeReads.listener?.(sizeBytes);
}
