/**
 * Reads request bodies within two size limits: one for each body, and one for the bodies of all requests in progress.
 * The limits keep unauthenticated callers from exhausting the memory.
 * A caller can be authenticated only after its whole body has arrived, because its proof of the cluster secret covers the body.
 * A refused body is discarded, and Node.js drops the rest of it as it arrives.
 */

import type { IncomingMessage } from "node:http";

/** The size limit of one body. It fits the largest heartbeat, which reports the log positions of 200,000 replicas. */
export const MAX_BODY_BYTES = 16 * 1024 * 1024;
/**
 * The size limit of all buffered bodies together. It fits eight bodies of the maximum size.
 * It also fits a 64 KiB heartbeat from every node of the largest cluster.
 */
const MAX_HELD_BYTES = 128 * 1024 * 1024;
/**
 * Bodies up to this size may use a reserved part of `MAX_HELD_BYTES`, so that a few large and possibly unauthenticated requests
 * cannot crowd out heartbeats.
 */
const SMALL_BYTES = 256 * 1024;
const SMALL_RESERVE_BYTES = 32 * 1024 * 1024;

export type Body =
  /** Call `release` after the reply, to return the body's bytes to the shared budget. */
  | { readonly kind: "read"; readonly bytes: Buffer; readonly release: () => void }
  | { readonly kind: "tooLarge" }
  /** The body was refused, because concurrent requests have used up the memory that all request bodies share. */
  | { readonly kind: "busy" }
  /** The caller disconnected before the end of the body. */
  | { readonly kind: "gone" };

export class BodyReader {
  #heldBytes = 0;

  async read(incoming: IncomingMessage): Promise<Body> {
    if (Number(incoming.headers["content-length"] ?? 0) > MAX_BODY_BYTES) return { kind: "tooLarge" };
    const chunks: Buffer[] = [];
    let sizeBytes = 0;
    const release = (): void => {
      this.#heldBytes -= sizeBytes;
      sizeBytes = 0;
    };
    const refuse = (kind: "tooLarge" | "busy" | "gone"): Body => {
      release();
      return { kind };
    };
    try {
      for await (const chunk of incoming.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
        if (sizeBytes + chunk.length > MAX_BODY_BYTES) return refuse("tooLarge");
        const isSmall = sizeBytes + chunk.length <= SMALL_BYTES;
        const roomBytes = isSmall ? MAX_HELD_BYTES : MAX_HELD_BYTES - SMALL_RESERVE_BYTES;
        if (this.#heldBytes + chunk.length > roomBytes) return refuse("busy");
        sizeBytes += chunk.length;
        this.#heldBytes += chunk.length;
        chunks.push(chunk);
      }
    } catch {
      return refuse("gone");
    }
    return { kind: "read", bytes: Buffer.concat(chunks), release };
  }
}
