/**
 * Changes a compact JSON text by replacing byte ranges. All edits of a command refer to the old text, which is copied once.
 *
 * A path may match a value twice, or a value and something inside it. Edits may therefore come in any order, and may overlap.
 * Of several edits of the same range, only the first counts. An edit inside a replaced range is dropped.
 */

import { assert } from "../../base/assert.ts";
import { copyRange } from "../../base/bytes/bytes.ts";
import { isPauseDue, type Steps, sortIndexes } from "../../base/steps.ts";
import { MAX_DOCUMENT_BYTES } from "./limits.ts";
import { COPY_COST_SHIFT, COPY_STEP_BYTES } from "./text-builder.ts";

export interface ByteRange {
  readonly start: number;
  readonly end: number;
}

/** Replaces the range with the pieces. An empty range is an insertion. Edits may share their pieces. */
export interface Edit extends ByteRange {
  readonly pieces: readonly Buffer[];
}

/** A value in a container. `memberStart` is where its name begins in an object, and equals `start` in an array. */
export interface Child extends ByteRange {
  readonly memberStart: number;
}

const COMMA = 0x2c;
const COMMA_TEXT = Buffer.from(",");
const COLON_TEXT = Buffer.from(":");
const NO_PIECES: readonly Buffer[] = [];

/** Returns the edited text in a new buffer. Returns undefined without allocating it if it would exceed MAX_DOCUMENT_BYTES. */
export function* splice(text: Buffer, edits: readonly Edit[]): Steps<Buffer | undefined> {
  const kept = edits.length > 1 ? yield* keepOutermost(edits) : edits;
  let sizeBytes = text.length;
  for (const { start, end, pieces } of kept) {
    sizeBytes -= end - start;
    for (const piece of pieces) sizeBytes += piece.length;
    if (isPauseDue()) yield;
  }
  if (sizeBytes > MAX_DOCUMENT_BYTES) return undefined;
  const out = Buffer.allocUnsafe(sizeBytes);
  let from = 0;
  let at = 0;
  for (let index = 0; index <= kept.length; index++) {
    const edit = kept[index];
    const pieces = edit?.pieces ?? NO_PIECES;
    // The iteration with `piece === -1` copies the unchanged text before this edit. The others copy the edit's pieces.
    for (let piece = -1; piece < pieces.length; piece++) {
      const source = piece < 0 ? text : (pieces[piece] as Buffer);
      const end = piece < 0 ? (edit?.start ?? text.length) : source.length;
      for (let start = piece < 0 ? from : 0; start < end; start += COPY_STEP_BYTES) {
        const stepEnd = Math.min(end, start + COPY_STEP_BYTES);
        at = copyRange(source, start, stepEnd, out, at);
        if (isPauseDue((stepEnd - start) >>> COPY_COST_SHIFT)) yield;
      }
    }
    from = edit?.end ?? from;
  }
  assert(at === sizeBytes, "a splice fills its buffer");
  return out;
}

/** Returns the ranges in the order of the text, without repetitions and without those that lie inside another. */
export function* keepOutermost<Range extends ByteRange>(ranges: readonly Range[]): Steps<Range[]> {
  const rangeAt = (index: number): Range => ranges[index] as Range;
  const compare = (one: number, other: number): number =>
    rangeAt(one).start - rangeAt(other).start || rankOf(rangeAt(one)) - rankOf(rangeAt(other)) || one - other;
  let isSorted = true;
  for (let index = 1; isSorted && index < ranges.length; index++) {
    isSorted = compare(index - 1, index) < 0;
    if (isPauseDue()) yield;
  }
  const order = isSorted ? undefined : yield* sortIndexes(ranges.length, compare);
  const kept: Range[] = [];
  let last: Range | undefined;
  for (let index = 0; index < ranges.length; index++) {
    const range = rangeAt(order?.[index] ?? index);
    if (last === undefined || (range.start >= last.end && (range.start > last.start || range.end > last.end))) {
      kept.push(range);
      last = range;
    } else assert(range.end <= last.end, "the ranges of JSON values do not cross");
    if (isPauseDue()) yield;
  }
  return kept;
}

/** Orders ranges with the same start: an insertion comes first, and then the longest. */
function rankOf({ start, end }: ByteRange): number {
  return start === end ? Number.MIN_SAFE_INTEGER : start - end;
}

export function replaceValue({ start, end }: ByteRange, value: Buffer): Edit {
  return { start, end, pieces: [value] };
}

/** Adds a member at the end of an object. `name` is a JSON string with its quotes. */
export function appendMember(object: ByteRange, name: Buffer, value: Buffer): Edit {
  return appendChildren(object, [name, COLON_TEXT, value]);
}

/** Returns the edit that appends `pieces` to an object or array. To append several children, include the commas between them. */
export function appendChildren({ start, end }: ByteRange, pieces: readonly Buffer[]): Edit {
  return { start: end - 1, end: end - 1, pieces: end - start === 2 ? pieces : [COMMA_TEXT, ...pieces] };
}

/** Returns the edit that inserts `elements`, a comma-separated text, before the array element at offset `start`. */
export function insertElements(start: number, elements: Buffer): Edit {
  return { start, end: start, pieces: [elements, COMMA_TEXT] };
}

/**
 * Returns the edits that remove the given object members and array elements.
 * `children` must be sorted by offset, and none may contain another. `keepOutermost` ensures both.
 */
export function* removeChildren(text: Buffer, children: readonly Child[]): Steps<Edit[]> {
  const edits: Edit[] = [];
  let runStart = -1;
  for (let index = 0; index < children.length; index++) {
    const { memberStart, end } = children[index] as Child;
    if (runStart < 0) runStart = memberStart;
    // Adjacent children are removed as one range, so that two edits never remove the same comma.
    if (text[end] !== COMMA || children[index + 1]?.memberStart !== end + 1) {
      edits.push(removeRange(text, runStart, end));
      runStart = -1;
    }
    if (isPauseDue()) yield;
  }
  return edits;
}

/** Removes the consecutive members or elements in `text[start, end)`, and one of the commas beside them. */
export function removeRange(text: Buffer, start: number, end: number): Edit {
  if (text[end] === COMMA) return { start, end: end + 1, pieces: NO_PIECES };
  return { start: text[start - 1] === COMMA ? start - 1 : start, end, pieces: NO_PIECES };
}
