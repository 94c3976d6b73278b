/**
 * String values: inline in the record while they are short, a tree of bytes beyond that (docs/formats/keys.md). All functions
 * take a record that was looked up. Writes store `record.expireAtMs` as the expiry.
 * The caller checks the record's type and the limits of length.
 *
 * JSON documents and Bloom filters store their bytes in the same way.
 * A function that creates a value takes the type as a parameter. A function that changes a live value keeps its type.
 */

import { assert } from "../../base/assert.ts";
import { copyRange } from "../../base/bytes/bytes.ts";
import { PAUSE_BYTES, type Steps } from "../../base/steps.ts";
import { type BytesType, RECORD_STRING } from "../../engine/format/record-format.ts";
import type { Transaction } from "../../engine/transaction.ts";
import { CHUNK_MAX_BYTES } from "../../engine/trees/page.ts";
import { forEachAhead, type Lookups } from "../lookahead.ts";
import { type LiveRecord, TREE_FORM } from "../record.ts";
import { Scratch } from "../scratch.ts";
import {
  createLongString,
  INLINE_STRING_MAX_BYTES,
  longStringSize,
  overwriteLongString,
  visitLongString,
} from "./long-string.ts";

/** The maximum string size, Redis's proto-max-bulk-len. As in Redis, a BITFIELD field at the very end may exceed it slightly. */
export const MAX_STRING_BYTES = 512 * 1024 * 1024;

const LONG_STRING = RECORD_STRING | TREE_FORM;
/** The part of a long string that is read or written between two pauses. It fills whole pages. */
const STEP_BYTES = 8 * CHUNK_MAX_BYTES;
const NO_BYTES = Buffer.alloc(0);
const scratch = new Scratch();

/** The length in bytes of the live string. */
export function stringSize(record: LiveRecord): number {
  return record.isTree ? longStringSize(record.buf, record.payloadStart) : record.payloadSize;
}

/** Replaces the record's value with the string `buf[start, end)`. The bytes must not change until the transaction ends. */
export function writeString(tx: Transaction, record: LiveRecord, buf: Buffer, start: number, end: number): void {
  if (end - start <= INLINE_STRING_MAX_BYTES) {
    record.replace(tx, RECORD_STRING, buf, start, end);
    return;
  }
  const descriptor = createLongString(tx, buf, start, end);
  record.replace(tx, LONG_STRING, descriptor, 0, descriptor.length);
}

/** A value to store: the bytes `buf[start, end)`, and the record type to store them as. */
export interface BytesValue {
  /** The record type. Defaults to RECORD_STRING. */
  readonly type?: BytesType;
  readonly buf: Buffer;
  readonly start: number;
  readonly end: number;
}

/** Like `writeString`, for any type that stores bytes. `writeString` is separate, so that SET need not allocate a `BytesValue`. */
function writeBytes(tx: Transaction, record: LiveRecord, value: BytesValue): void {
  const { type = RECORD_STRING, buf, start, end } = value;
  if (end - start <= INLINE_STRING_MAX_BYTES) {
    record.replace(tx, type, buf, start, end);
    return;
  }
  const descriptor = createLongString(tx, buf, start, end);
  record.replace(tx, type | TREE_FORM, descriptor, 0, descriptor.length);
}

/** Replaces the record's value with `buf[start, end)`, like `writeBytes`, but yields after every STEP_BYTES. */
export function* writeStringInSteps(
  tx: Transaction,
  record: LiveRecord,
  { type = RECORD_STRING, buf, start, end }: BytesValue,
): Steps {
  writeBytes(tx, record, { type, buf, start, end: Math.min(end, start + STEP_BYTES) });
  for (let at = start + STEP_BYTES; at < end; at += STEP_BYTES) {
    yield;
    appendToString(tx, record, buf, at, Math.min(end, at + STEP_BYTES));
  }
}

/** Puts `buf[start, end)` at the end of the string; an absent key becomes a string. */
export function appendToString(tx: Transaction, record: LiveRecord, buf: Buffer, start: number, end: number): void {
  if (!record.exists) {
    writeString(tx, record, buf, start, end);
    return;
  }
  overwriteString(tx, record, { offset: stringSize(record), buf, start, end });
}

/** Bytes to write at `offset` in a string. `type` is used only if the key is missing. */
export interface StringPatch extends BytesValue {
  readonly offset: number;
}

/**
 * Writes `patch` into the string, and returns the new length. A missing key counts as empty, and a string that is too short is
 * padded with zeros. In a long string, only the affected part is touched, and the padding is a hole that takes no space.
 */
export function overwriteString(tx: Transaction, record: LiveRecord, patch: StringPatch): number {
  const before = record.exists ? stringSize(record) : 0;
  const size = Math.max(before, patch.offset + patch.end - patch.start);
  if (record.isTree || size > INLINE_STRING_MAX_BYTES) overwriteLong(tx, record, patch);
  else overwriteInline(tx, record, patch);
  return size;
}

function typeAfter(record: LiveRecord, patch: StringPatch): number {
  return record.exists ? record.type : (patch.type ?? RECORD_STRING);
}

function overwriteLong(tx: Transaction, record: LiveRecord, patch: StringPatch): void {
  let descriptor: Buffer;
  if (record.isTree) descriptor = overwriteLongString(tx, { buf: record.buf, at: record.payloadStart }, patch);
  else {
    const base = record.exists
      ? createLongString(tx, record.buf, record.payloadStart, record.payloadEnd)
      : createLongString(tx, NO_BYTES, 0, 0);
    descriptor = overwriteLongString(tx, { buf: base, at: 0 }, patch);
  }
  record.write(tx, typeAfter(record, patch) | TREE_FORM, descriptor, 0, descriptor.length);
}

function overwriteInline(tx: Transaction, record: LiveRecord, patch: StringPatch): void {
  // An expired record still has its old payload, which must be treated as empty.
  const before = record.exists ? record.payloadSize : 0;
  const size = Math.max(before, patch.offset + patch.end - patch.start);
  const start = scratch.take(size);
  const out = scratch.buf;
  record.buf.copy(out, start, record.payloadStart, record.payloadStart + before);
  if (patch.offset > before) out.fill(0, start + before, start + patch.offset);
  patch.buf.copy(out, start + patch.offset, patch.start, patch.end);
  record.write(tx, typeAfter(record, patch), out, start, start + size);
}

/** The byte range [start, end) of the string that `record` holds. */
export interface StringPart {
  readonly record: LiveRecord;
  readonly start: number;
  readonly end: number;
}

/** Calls `visit` with the bytes of a part, in order, in pieces that are valid until the string is changed. */
export function visitString(
  tx: Transaction,
  part: StringPart,
  visit: (buf: Buffer, start: number, end: number) => void,
): void {
  const { record, start, end } = part;
  if (record.isTree) {
    visitLongString(tx, { buf: record.buf, at: record.payloadStart, from: start, to: end }, visit);
    return;
  }
  assert(start >= 0 && start <= end && end <= record.payloadSize, "a part lies within its string");
  visit(record.buf, record.payloadStart + start, record.payloadStart + end);
}

/** As `visitString` for the whole string, with pauses. */
export function* visitStringInSteps(
  tx: Transaction,
  record: LiveRecord,
  visit: (buf: Buffer, start: number, end: number) => void,
): Steps {
  const parts = partsOfString(tx, record, 0);
  yield* forEachAhead(parts, (start) => {
    visitString(tx, { record, start, end: Math.min(parts.to, start + parts.step) }, visit);
    return PAUSE_BYTES;
  });
}

/** Returns the lookups of a loop that reads a string from the byte `from` on, in parts of `step` bytes. */
export function partsOfString(tx: Transaction, record: LiveRecord, from: number): Required<Lookups> {
  const to = stringSize(record);
  const lookUp = (start: number) => visitString(tx, { record, start, end: Math.min(to, start + STEP_BYTES) }, () => {});
  return { tx, from, to, step: STEP_BYTES, readsEach: STEP_BYTES / CHUNK_MAX_BYTES, lookUp };
}

/** Fills `out` with the bytes of a string from `offset` on, and with zeros behind its end. An absent string is empty. */
export function copyFromString(
  tx: Transaction,
  { record, offset }: { readonly record: LiveRecord; readonly offset: number },
  out: Buffer,
): void {
  const end = Math.min(offset + out.length, record.exists ? stringSize(record) : 0);
  let at = 0;
  if (offset < end) {
    visitString(tx, { record, start: offset, end }, (buf, from, to) => {
      at = copyRange(buf, from, to, out, at);
    });
  }
  if (at < out.length) out.fill(0, at);
}
