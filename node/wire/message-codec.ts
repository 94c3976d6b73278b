/** How one message becomes its payload and back. `read` throws PeerProtocolError for what no correct peer sends. */

import type { ByteReader } from "../base/bytes/byte-reader.ts";
import type { ByteWriter } from "../base/bytes/byte-writer.ts";

export interface MessageCodec<T> {
  write(out: ByteWriter, message: T): void;
  /** Reads a whole payload, but leaves the check for left-over bytes to its caller. */
  read(input: ByteReader): T;
  /** Replaces `read` for a multi-frame payload. The pieces can have any size, including 0, and the codec may keep them. */
  readPieces?(pieces: readonly Buffer[]): T;
  /** Whether a bulk message contains a long byte range. Such ranges are sent without a copy, so the sender must not modify them. */
  isLarge?(message: T): boolean;
}

/** A message without payload. */
export type Empty = Readonly<Record<string, never>>;

const EMPTY: Empty = {};

export const emptyCodec: MessageCodec<Empty> = {
  write: () => {},
  read: () => EMPTY,
};
