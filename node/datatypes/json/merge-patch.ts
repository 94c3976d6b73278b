/**
 * Applies a JSON Merge Patch (RFC 7396) to each value that a path has matched in a compact text.
 * Existing members keep their order, and new members are appended in the order of the patch.
 * If one matched value lies inside another, the inner value is patched first. A value that matches twice is patched once.
 */

import { isPauseDue, type Steps, sortIndexes } from "../../base/steps.ts";
import { MAX_DOCUMENT_BYTES, MAX_SCANNED_BYTES } from "./limits.ts";
import { Children, DONE, kindAt, PAUSE, skipValue } from "./paths/scanner.ts";
import { type ByteRange, type Edit, replaceValue, splice } from "./splice.ts";
import { JsonFault, TOO_LARGE, TOO_MUCH_WORK } from "./text/fault.ts";
import type { MemberNames } from "./text/member-names.ts";
import { TextBuilder } from "./text-builder.ts";

const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
/** `offset >> MEMBER_SHIFT` gives each object member a unique array index, because members begin at least 4 bytes apart. */
const MEMBER_SHIFT = 2;
/** The limit on the document's intermediate size while the matches are merged one by one. */
const MAX_WORKING_BYTES = 2 * MAX_DOCUMENT_BYTES;

/** Returns the edits that merge `patch` into each of the matches. The caller must check that the result stays within MAX_DEPTH. */
export function* mergePatch(
  { text, matches }: { readonly text: Buffer; readonly matches: readonly ByteRange[] },
  patch: Buffer,
  names: MemberNames,
): Steps<Edit[] | JsonFault> {
  if (kindAt(patch, 0) !== "object") return yield* replaceEach(matches, patch);
  const startOf = (index: number): number => (matches[index] as ByteRange).start;
  const order = yield* sortIndexes(matches.length, (one, other) => startOf(one) - startOf(other) || one - other);
  const merger = new Merger(patch, names);
  // Process the matches in descending order of their offsets, so that nested matches come before the match that contains them.
  // `edits` is a stack. When an outer match is reached, the edits of its nested matches are on top.
  const edits: Edit[] = [];
  let sizeBytes = text.length;
  for (let index = order.length - 1; index >= 0; index--) {
    if (isPauseDue()) yield;
    const match = matches[order[index] as number] as ByteRange;
    if (edits.at(-1)?.start === match.start) continue;
    const inner: Edit[] = [];
    while ((edits.at(-1)?.start ?? match.end) < match.end) {
      const { start, end, pieces } = edits.pop() as Edit;
      inner.push({ start: start - match.start, end: end - match.start, pieces });
      if (isPauseDue()) yield;
    }
    const original = text.subarray(match.start, match.end);
    const target = inner.length === 0 ? original : yield* splice(original, inner);
    if (target === undefined) return TOO_LARGE;
    const merged = yield* merger.merge(target);
    if (merged instanceof JsonFault) return merged;
    sizeBytes += merged.length - target.length;
    if (sizeBytes > MAX_WORKING_BYTES) return TOO_LARGE;
    edits.push(replaceValue(match, merged));
  }
  return edits.reverse();
}

function* replaceEach(matches: readonly ByteRange[], value: Buffer): Steps<Edit[]> {
  const edits: Edit[] = [];
  for (const match of matches) {
    edits.push(replaceValue(match, value));
    if (isPauseDue()) yield;
  }
  return edits;
}

/** Applies one JSON merge patch, which must be an object. Call `merge` once for each target value. */
class Merger {
  readonly #patch: Buffer;
  /** The member names of the patch objects that are currently being merged. */
  readonly #names: MemberNames;
  #scannedBytes = 0;

  constructor(patch: Buffer, names: MemberNames) {
    this.#patch = patch;
    this.#names = names;
    names.clear();
  }

  *merge(target: Buffer): Steps<Buffer | JsonFault> {
    const out = new TextBuilder(target.length + this.#patch.length);
    yield* this.#write(out, target, this.#patch);
    this.#names.clear();
    return this.#scannedBytes > MAX_SCANNED_BYTES ? TOO_MUCH_WORK : out.finish();
  }

  /** Writes the merged value to `out`. The output is incomplete if the work exceeds MAX_SCANNED_BYTES. */
  *#write(out: TextBuilder, target: Buffer | undefined, patch: Buffer): Steps {
    if (kindAt(patch, 0) !== "object") return yield* out.add(patch);
    this.#scannedBytes += patch.length + (target?.length ?? 0);
    if (this.#scannedBytes > MAX_SCANNED_BYTES) return;
    out.addByte(OPEN_BRACE);
    const hasMembers = target !== undefined && kindAt(target, 0) === "object" && target.length > 2;
    const used = hasMembers ? yield* this.#writeOldMembers(out, target, patch) : undefined;
    const members = new Children(patch, 0);
    for (let step = members.next(); step !== DONE; step = members.next()) {
      if (step === PAUSE) yield;
      else if (!used?.[members.memberStart >>> MEMBER_SHIFT] && kindAt(patch, members.start) !== "null") {
        out.separate();
        yield* out.add(patch, members.memberStart, members.start);
        yield* this.#write(out, undefined, patch.subarray(members.start, members.end));
      }
    }
    out.addByte(CLOSE_BRACE);
  }

  /** Writes the target's existing members with the patch applied. Returns flags that mark the patch members that were used. */
  *#writeOldMembers(out: TextBuilder, target: Buffer, patch: Buffer): Steps<Uint8Array> {
    const names = this.#names;
    names.openObject();
    const changes = new Children(patch, 0);
    for (let step = changes.next(); step !== DONE; step = changes.next()) {
      if (step === PAUSE) yield;
      else names.add(patch, changes.memberStart, changes.start - 1);
    }
    const used = new Uint8Array((patch.length >>> MEMBER_SHIFT) + 1);
    const members = new Children(target, 0);
    for (let step = members.next(); step !== DONE; step = members.next()) {
      if (step === PAUSE) {
        yield;
        continue;
      }
      const { memberStart, start, end } = members;
      const changeStart = names.find(patch, target.subarray(memberStart, start - 1));
      if (changeStart < 0) {
        out.separate();
        yield* out.add(target, memberStart, end);
        continue;
      }
      used[changeStart >>> MEMBER_SHIFT] = 1;
      const valueStart = changeStart + start - memberStart;
      if (kindAt(patch, valueStart) === "null") continue;
      out.separate();
      yield* out.add(target, memberStart, start);
      yield* this.#write(
        out,
        target.subarray(start, end),
        patch.subarray(valueStart, yield* skipValue(patch, valueStart)),
      );
    }
    names.closeObject();
    return used;
  }
}
