/** How one message becomes its payload and back. `read` throws PeerProtocolError for what no correct peer sends. */

import type { ByteReader } from "../base/bytes/byte-reader.ts";
import type { ByteWriter } from "../base/bytes/byte-writer.ts";

export interface MessageCodec<T> {
  write(out: ByteWriter, message: T): void;
  /** Reads a whole payload, but leaves the check for left-over bytes to its caller. */
  read(input: ByteReader): T;
  /** Reads a payload that came cut, instead of `read`. The pieces have any sizes, also none, and may be kept. */
  readPieces?(pieces: readonly Buffer[]): T;
  /** For bulk: whether the message holds a long run of bytes. Such runs are sent from where they lie and must not change. */
  isLarge?(message: T): boolean;
}

/** A message without payload. */
export type Empty = Readonly<Record<string, never>>;

const EMPTY: Empty = {};

export const emptyCodec: MessageCodec<Empty> = {
  write: () => {},
  read: () => EMPTY,
};
