/** Notifies whoever frees buffers (limits/buffer-sweeper.ts) how much this thread has read from its sockets in long chunks, and from the database. */

/** Shorter chunks are of small commands, which make so many objects that the collector comes by itself. */
const LARGE_CHUNK_BYTES = 16 * 1024;

export const largeReads: { listener: ((sizeBytes: number) => void) | undefined } = { listener: undefined };

export function noteChunk(chunk: Buffer): void {
  if (chunk.length >= LARGE_CHUNK_BYTES) largeReads.listener?.(chunk.length);
}

/** Values were read into buffers of their own, which are garbage once the cache has a copy. */
export function noteValues(sizeBytes: number): void {
  largeReads.listener?.(sizeBytes);
}
