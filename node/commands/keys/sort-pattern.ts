/**
 * Parses and evaluates the patterns of SORT's BY and GET. `#` is the element itself. In `weight_*`, the element replaces the
 * first `*`, which gives the key of a string to read. `user_*->age` reads a field of a hash.
 * A key that is absent or of another type gives nothing, and so does a pattern without `*`.
 *
 * Whether all keys of a pattern lie in the command's slot is checked before it runs (table/key-slots.ts).
 */

import { Argv } from "../../base/argv.ts";
import { type BufferRange, copyRange } from "../../base/bytes/bytes.ts";
import { Hash } from "../../datatypes/collections/hash.ts";
import { LiveRecord } from "../../datatypes/record.ts";
import { Scratch } from "../../datatypes/scratch.ts";
import { stringSize, visitString } from "../../datatypes/string/string.ts";
import { MAX_USER_KEY_BYTES } from "../../engine/format/key-codec.ts";
import { RECORD_STRING } from "../../engine/format/record-format.ts";
import type { DataContext } from "../table/command.ts";

interface KeyPattern {
  readonly kind: "key";
  readonly prefix: Buffer;
  readonly suffix: Buffer;
  readonly field: Buffer | undefined;
}

export type SortPattern = { readonly kind: "element" | "nothing" } | KeyPattern;

const STAR = 42;
const NUMBER_SIGN = 35;

const record = new LiveRecord();
const hash = new Hash();
/** Holds the keys that are built from patterns. Their bytes must stay valid until the transaction ends. */
const scratch = new Scratch();
const key = new Argv();

/** Parses a pattern. The result points into `bytes`. As in Redis, `#`, `*` and `->` have no special meaning after a zero byte. */
export function readPattern(bytes: Buffer): SortPattern {
  const text = bytes.includes(0) ? bytes.subarray(0, bytes.indexOf(0)) : bytes;
  const star = text.indexOf(STAR);
  if (star < 0) return { kind: text.length === 1 && text[0] === NUMBER_SIGN ? "element" : "nothing" };
  const arrow = text.indexOf("->", star);
  const hasField = arrow >= 0 && arrow + 2 < text.length;
  return {
    kind: "key",
    prefix: bytes.subarray(0, star),
    suffix: bytes.subarray(star + 1, hasField ? arrow : bytes.length),
    field: hasField ? bytes.subarray(arrow + 2) : undefined,
  };
}

/** Returns the value that `pattern` selects for `element`, or undefined. The result is valid until the next call. */
export function lookUp(context: DataContext, pattern: SortPattern, element: BufferRange): BufferRange | undefined {
  if (pattern.kind !== "key") return pattern.kind === "element" ? element : undefined;
  const { prefix, suffix, field } = pattern;
  const sizeBytes = prefix.length + element.end - element.start + suffix.length;
  if (sizeBytes > MAX_USER_KEY_BYTES) return undefined;
  const start = scratch.take(sizeBytes);
  let end = copyRange(prefix, 0, prefix.length, scratch.buf, start);
  end = copyRange(element.buf, element.start, element.end, scratch.buf, end);
  key.reset(scratch.buf);
  key.push(start, copyRange(suffix, 0, suffix.length, scratch.buf, end));
  if (field === undefined) return readString(context);
  return hash.open(context.tx, key, 0) && hash.find(field, 0, field.length) ? hash.value : undefined;
}

function readString({ tx, reply }: DataContext): BufferRange | undefined {
  if (!record.findArgument(tx, key, 0) || record.type !== RECORD_STRING) return undefined;
  if (!record.isTree) return { buf: record.buf, start: record.payloadStart, end: record.payloadEnd };
  const sizeBytes = stringSize(record);
  if (tx.loads.isProbing) {
    visitString(tx, { record, start: 0, end: sizeBytes }, () => {});
    return undefined;
  }
  reply.checkRoom(sizeBytes);
  const buf = Buffer.allocUnsafe(sizeBytes);
  let at = 0;
  visitString(tx, { record, start: 0, end: sizeBytes }, (piece, start, end) => {
    at = copyRange(piece, start, end, buf, at);
  });
  return { buf, start: 0, end: sizeBytes };
}
