/** The interface for encoding and decoding one type of peer message. `read` throws PeerProtocolError for an invalid payload. */

import type { ByteReader } from "../base/bytes/byte-reader.ts";
import type { ByteWriter } from "../base/bytes/byte-writer.ts";

export interface MessageCodec<T> {
  write(out: ByteWriter, message: T): void;
  /** Reads a whole payload, but leaves the check for left-over bytes to its caller. */
  read(input: ByteReader): T;
  /** Replaces `read` for a multi-frame payload. The pieces can have any size, including 0, and the codec may keep them. */
  readPieces?(pieces: readonly Buffer[]): T;
  /**
   * For bulk messages such as log entries and snapshot chunks: whether the message contains a large buffer.
   * Large buffers are sent without being copied, so the caller must not modify them afterwards.
   */
  isLarge?(message: T): boolean;
}

/** A message without payload. */
export type Empty = Readonly<Record<string, never>>;

const EMPTY: Empty = {};

export const emptyCodec: MessageCodec<Empty> = {
  write: () => {},
  read: () => EMPTY,
};
