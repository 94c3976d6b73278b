/**
 * ForwardReply: the outcome of a command that was forwarded to a slot's leader (docs/formats/peer-wire.md).
 * Invariant: decoding copies no bytes. The decoded reply points into the frame's buffer.
 *
 * Example: the reply `+OK` = `00 2b 4f 4b 0d 0a`; refused at epoch 9 = `01 00 00 00 00 00 00 00 09`.
 */

import { unreachable } from "../../base/assert.ts";
import type { MessageCodec } from "../message-codec.ts";
import { headOf, piecesBehind, readJoined } from "../pieces.ts";
import { protocolError } from "../protocol-error.ts";

const REPLY = 0;
const REFUSED = 1;
const WATCH_BROKEN = 2;
// The kinds 3 and 4 are retired.
const REFUSED_BLOCKED = 5;

export type ForwardReply =
  /** RESP bytes `buf[start, end)`. */
  | { readonly kind: "reply"; readonly buf: Buffer; readonly start: number; readonly end: number }
  /** A `reply` that arrived in several frames. */
  | { readonly kind: "longReply"; readonly pieces: readonly Buffer[] }
  /** The command was refused and not executed. `hasBlocked` is set for a blocking pop that had already begun to wait. */
  | { readonly kind: "refused"; readonly epoch: number; readonly hasBlocked?: true }
  | { readonly kind: "watchBroken" };

export const forwardReplyCodec: MessageCodec<ForwardReply> = {
  write(out, m) {
    switch (m.kind) {
      case "reply":
        out.u8(REPLY);
        out.raw(m.buf, m.start, m.end);
        return;
      case "longReply":
        for (const piece of forwardReplyPieces(m.pieces)) out.raw(piece, 0, piece.length);
        return;
      case "refused":
        out.u8(m.hasBlocked ? REFUSED_BLOCKED : REFUSED);
        out.u64(m.epoch);
        return;
      case "watchBroken":
        out.u8(WATCH_BROKEN);
        return;
      default:
        unreachable(m);
    }
  },
  read(input) {
    const kind = input.u8();
    if (kind === REPLY) {
      const start = input.at;
      input.at = input.end;
      return { kind: "reply", buf: input.buf, start, end: input.end };
    }
    if (kind === REFUSED) return { kind: "refused", epoch: input.u64() };
    if (kind === REFUSED_BLOCKED) return { kind: "refused", epoch: input.u64(), hasBlocked: true };
    if (kind === WATCH_BROKEN) return { kind: "watchBroken" };
    throw protocolError(`a forward's reply of the unknown kind ${kind}`);
  },
  readPieces(pieces) {
    if (headOf(pieces, 1)[0] !== REPLY) return readJoined(forwardReplyCodec, pieces);
    return { kind: "longReply", pieces: piecesBehind(pieces, 1) };
  },
};

/** Encodes a ForwardReply with the RESP bytes `reply`. Returns a list of buffers, so that `reply` need not be copied. */
export function forwardReplyPieces(reply: readonly Buffer[]): Buffer[] {
  return [Buffer.of(REPLY), ...reply];
}
