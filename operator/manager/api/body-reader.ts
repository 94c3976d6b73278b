/**
 * Reads the bodies of calls within two limits: of one body, and of all that are being read or answered. A caller has
 * proved nothing before its body is there (the proof is over it), so strangers must not be able to fill the memory.
 * A body that is refused is not kept; what still comes of it is dropped by Node.
 */

import type { IncomingMessage } from "node:http";

/** The largest heartbeat (200,000 positions) is below it. */
export const MAX_BODY_BYTES = 16 * 1024 * 1024;
/** The limit for all bodies together: eight of the largest, or one heartbeat of 64 KiB from each node of the largest cluster. */
const MAX_HELD_BYTES = 128 * 1024 * 1024;
/** A part of that is for bodies which are not longer: a few large ones, of strangers perhaps, keep no heartbeat out. */
const SMALL_BYTES = 256 * 1024;
const SMALL_RESERVE_BYTES = 32 * 1024 * 1024;

export type Body =
  /** `release` gives its bytes back once the call is answered. */
  | { readonly kind: "read"; readonly bytes: Buffer; readonly release: () => void }
  | { readonly kind: "tooLarge" }
  /** Others hold too much at the moment. */
  | { readonly kind: "busy" }
  /** The caller left before its end. */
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
