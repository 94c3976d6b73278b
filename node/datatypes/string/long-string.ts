/**
 * Strings in tree form. Above INLINE_STRING_MAX_BYTES, a string's payload is the descriptor of a byte tree
 * (docs/formats/keys.md). datatypes/string/string.ts chooses the form and handles the records.
 *
 * The functions here take a descriptor as `buf[at, at + 32)`. Those that change a string return its new descriptor in a new
 * buffer, which the caller writes to the record.
 */

import { assert } from "../../base/assert.ts";
import { readU48 } from "../../base/bytes/bytes.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { ByteTree } from "../../engine/trees/byte-tree.ts";
import { DESCRIPTOR_BYTES } from "../../engine/trees/tree-pages.ts";

/**
 * The longest string that is stored inline. A longer string is stored as a tree, and stays a tree until it is replaced.
 * Changing this limit needs a new feature level.
 */
export const INLINE_STRING_MAX_BYTES = 16_384;

const tree = new ByteTree();
let adoptPrepared: (() => Buffer) | undefined;

/** The length in bytes of the string whose descriptor lies at `buf[at]`. */
export function longStringSize(buf: Buffer, at: number): number {
  return readU48(buf, at + 18);
}

/**
 * Lets a command store a long string whose tree was built in advance.
 * While `execute` runs, `createLongString` builds nothing, and returns the tree descriptor from `adopt`.
 * `execute` may therefore store at most one long string.
 */
export function withPreparedString(adopt: () => Buffer, execute: () => void): void {
  adoptPrepared = adopt;
  try {
    execute();
  } finally {
    adoptPrepared = undefined;
  }
}

/** Creates a tree that holds `buf[start, end)`, and returns its descriptor. */
export function createLongString(tx: Transaction, buf: Buffer, start: number, end: number): Buffer {
  if (adoptPrepared !== undefined) return adoptPrepared();
  tree.create(tx);
  tree.append(buf, start, end);
  return descriptorOfTree();
}

/** The descriptor of a long string, from `buf[at]` on. */
export interface LongStringPlace {
  readonly buf: Buffer;
  readonly at: number;
}

/** The bytes `buf[start, end)`, to be written at `offset` in a string. */
export interface LongStringPatch {
  readonly offset: number;
  readonly buf: Buffer;
  readonly start: number;
  readonly end: number;
}

/**
 * Writes `patch` into a long string, and returns the new descriptor. A string that is too short is first padded with zeros.
 * Only the affected pages change.
 */
export function overwriteLongString(tx: Transaction, place: LongStringPlace, patch: LongStringPatch): Buffer {
  tree.open(tx, place.buf, place.at);
  tree.extend(patch.offset);
  tree.overwrite(patch.offset, patch.buf, patch.start, patch.end);
  return descriptorOfTree();
}

/** Calls `visit` with the bytes [from, to), in order, in pieces that are valid until the string is changed. */
export function visitLongString(
  tx: Transaction,
  part: LongStringPlace & { readonly from: number; readonly to: number },
  visit: (buf: Buffer, start: number, end: number) => void,
): void {
  tree.open(tx, part.buf, part.at);
  assert(part.from <= part.to && part.to <= tree.count, "a part lies within its string");
  tree.visit(part.from, part.to, visit);
}

function descriptorOfTree(): Buffer {
  const out = Buffer.allocUnsafe(DESCRIPTOR_BYTES);
  tree.writeDescriptor(out, 0);
  return out;
}
