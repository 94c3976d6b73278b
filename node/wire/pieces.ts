/** Reads the payload of a message that came in pieces without joining them. */

import { ByteReader } from "../base/bytes/byte-reader.ts";
import type { MessageCodec } from "./message-codec.ts";
import { protocolError } from "./protocol-error.ts";

/** The first bytes of the payload in one buffer: `sizeBytes` of them, or all that there are. */
export function headOf(pieces: readonly Buffer[], sizeBytes: number): Buffer {
  return Buffer.concat(pieces, Math.min(sizeBytes, sizeOfPieces(pieces)));
}

/** The payload without its first bytes. None of the pieces that are returned is empty. */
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

/** Joins the pieces and decodes them. It is the fallback for rare multi-frame messages that are not a single long reply. */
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
