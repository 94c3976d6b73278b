/** Tells whoever frees buffers (limits/buffer-sweeper.ts) how much has come through the sockets of this thread in long chunks. */

/** Shorter chunks are of small commands, which make so many objects that the collector comes by itself. */
const LARGE_CHUNK_BYTES = 16 * 1024;

export const largeReads: { listener: ((sizeBytes: number) => void) | undefined } = { listener: undefined };

export function noteChunk(chunk: Buffer): void {
  if (chunk.length >= LARGE_CHUNK_BYTES) largeReads.listener?.(chunk.length);
}
