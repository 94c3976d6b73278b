/** Reads a plain or LZF-compressed string from an RDB file in pieces, so that even a huge string needs little memory. */

import { refuseUnless } from "../../node/datatypes/dump/rdb-reader.ts";
import type { FileCursor, StringHead } from "./file-cursor.ts";

export const STRING_PIECE_BYTES = 1024 * 1024;
/** The limits of an LZF back-reference: its distance and its length (node/datatypes/dump/lzf.ts). */
const HISTORY_BYTES = 8192;
const LONGEST_RUN_BYTES = 264;

/**
 * Yields the string at the cursor in pieces. Even an empty string has one piece.
 * @throws RefusedPayload if it cannot be decompressed.
 */
export function* readStringPieces(cursor: FileCursor): Generator<Buffer> {
  const start = cursor.offset;
  const head = cursor.stringHead();
  if (head.sizeBytes <= STRING_PIECE_BYTES && head.storedBytes <= STRING_PIECE_BYTES) {
    cursor.offset = start;
    yield cursor.string();
  } else if (head.form === "lzf") yield* unpackPieces(cursor, head);
  else {
    for (let left = head.sizeBytes; left > 0; left -= STRING_PIECE_BYTES)
      yield cursor.take(Math.min(left, STRING_PIECE_BYTES));
  }
}

function* unpackPieces(cursor: FileCursor, { storedBytes, sizeBytes }: StringHead): Generator<Buffer> {
  const end = cursor.offset + storedBytes;
  const out = Buffer.allocUnsafe(HISTORY_BYTES + STRING_PIECE_BYTES + LONGEST_RUN_BYTES);
  let leftBytes = sizeBytes;
  // The bytes of `out` before `pieceStart` were already yielded. They are kept for back-references.
  let pieceStart = 0;
  while (cursor.offset < end) {
    let to = pieceStart;
    while (cursor.offset < end && to - pieceStart < STRING_PIECE_BYTES) to = unpackToken(cursor, { out, end }, to);
    leftBytes -= to - pieceStart;
    refuseUnless(cursor.offset < end ? leftBytes > 0 : leftBytes === 0);
    yield Buffer.from(out.subarray(pieceStart, to));
    pieceStart = Math.min(to, HISTORY_BYTES);
    out.copyWithin(0, to - pieceStart, to);
  }
  refuseUnless(leftBytes === 0);
}

/** Decodes one LZF token into `out` at `start`. Returns the offset after its output. */
function unpackToken(cursor: FileCursor, { out, end }: { out: Buffer; end: number }, start: number): number {
  const token = cursor.u8();
  let to = start;
  if (token < 32) {
    refuseUnless(cursor.offset + token < end);
    while (to <= start + token) out[to++] = cursor.u8();
    return to;
  }
  const isLong = token >>> 5 === 7;
  refuseUnless(cursor.offset + (isLong ? 2 : 1) <= end);
  const runEnd = start + (token >>> 5) + (isLong ? cursor.u8() : 0) + 2;
  let from = start - (((token & 31) << 8) | cursor.u8()) - 1;
  refuseUnless(from >= 0);
  while (to < runEnd) out[to++] = out[from++] as number;
  return to;
}
