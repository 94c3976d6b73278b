/** How one message becomes its payload and back. `read` throws PeerProtocolError for what no correct peer sends. */

import type { ByteReader } from "../base/byte-reader.ts";
import type { ByteWriter } from "../base/byte-writer.ts";

export interface MessageCodec<T> {
  write(out: ByteWriter, message: T): void;
  /** Reads a whole payload, but leaves the check for left-over bytes to its caller. */
  read(input: ByteReader): T;
  /** Reads a payload that came cut, instead of `read`. The pieces have any sizes, also none, and may be kept. */
  readPieces?(pieces: readonly Buffer[]): T;
  /** For bulk: the payload as pieces that nobody changes any more, or undefined where it is small enough for `write`. */
  writePieces?(message: T): readonly Buffer[] | undefined;
}

/** A message without payload. */
export type Empty = Readonly<Record<string, never>>;

const EMPTY: Empty = {};

export const emptyCodec: MessageCodec<Empty> = {
  write: () => {},
  read: () => EMPTY,
};
