/**
 * Presents a string as a list of pieces, however it is stored. An inline string is a single piece.
 * A string in tree form has a piece for each stored chunk, and for each hole (a range of zeros that is not stored).
 * The bytes of a loaded piece are valid until the transaction ends or the string is changed.
 */

import { finishSteps, type Steps } from "../../base/steps.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { type BytePiece, BytePieces, type PieceRange } from "../../engine/trees/byte-pieces.ts";
import type { LiveRecord } from "../record.ts";

const tree = new BytePieces();

/** Returns the pieces that cover a range of the live string, in order and without gaps. Call `loadPieces` before reading them. */
export function listPieces(tx: Transaction, record: LiveRecord, range: PieceRange): BytePiece[] {
  const { from, to } = range;
  if (from >= to) return [];
  if (!record.isTree) return [{ from, to, isHole: false, page: 0, buf: record.buf, start: record.payloadStart + from }];
  tree.open(tx, record.buf, record.payloadStart);
  return tree.list(range);
}

/** Loads the bytes of pieces that `listPieces` returned. No piece may be loaded twice. */
export function loadPieces(tx: Transaction, record: LiveRecord, pieces: readonly BytePiece[]): void {
  if (!record.isTree) return;
  tree.open(tx, record.buf, record.payloadStart);
  finishSteps(tree.load(pieces));
}

/** As `loadPieces`, with pauses. */
export function* loadPiecesInSteps(tx: Transaction, record: LiveRecord, pieces: readonly BytePiece[]): Steps {
  if (!record.isTree) return;
  const own = new BytePieces();
  own.open(tx, record.buf, record.payloadStart);
  yield* own.load(pieces);
}
