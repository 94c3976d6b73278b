/** Helpers for decoding a payload that arrived as several buffers ("pieces"), if possible without concatenating them. */

import { ByteReader } from "../base/bytes/byte-reader.ts";
import type { MessageCodec } from "./message-codec.ts";
import { protocolError } from "./protocol-error.ts";

/** The first bytes of the payload in one buffer: `sizeBytes` of them, or all that there are. */
export function headOf(pieces: readonly Buffer[], sizeBytes: number): Buffer {
  return Buffer.concat(pieces, Math.min(sizeBytes, sizeOfPieces(pieces)));
}

/** Returns the payload without its first `sizeBytes` bytes, as a list of non-empty buffers. */
export function piecesBehind(pieces: readonly Buffer[], sizeBytes: number): Buffer[] {
  const rest: Buffer[] = [];
  let leftBytes = sizeBytes;
  for (const piece of pieces) {
    if (piece.length > leftBytes) rest.push(piece.subarray(leftBytes));
    leftBytes = Math.max(0, leftBytes - piece.length);
  }
  return rest;
}

export function sizeOfPieces(pieces: readonly Buffer[]): number {
  let sizeBytes = 0;
  for (const piece of pieces) sizeBytes += piece.length;
  return sizeBytes;
}

/** Concatenates the pieces, and decodes the result. Codecs use it for rare messages, where avoiding the copy is not worthwhile. */
export function readJoined<T>(codec: MessageCodec<T>, pieces: readonly Buffer[]): T {
  return readWhole(codec, Buffer.concat(pieces));
}

/** Decodes a complete payload. @throws PeerProtocolError if it is malformed, or if bytes are left over. */
export function readWhole<T>(codec: MessageCodec<T>, payload: Buffer): T {
  const input = readerOf(payload);
  const message = codec.read(input);
  input.finish();
  return message;
}

export function readerOf(payload: Buffer): ByteReader {
  const input = new ByteReader(protocolError);
  input.reset(payload, 0, payload.length);
  return input;
}
