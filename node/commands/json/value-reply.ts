/** Writes a JSON value as nested RESP replies. */

import { isPauseDue, type Steps } from "../../base/steps.ts";
import { kindAt, skipValue } from "../../datatypes/json/paths/scanner.ts";
import type { ByteRange } from "../../datatypes/json/splice.ts";
import {
  formatNumber,
  isInt64,
  type JsonNumber,
  readNumber,
  readWideNumber,
} from "../../datatypes/json/text/numbers.ts";
import { decodeString } from "../../datatypes/json/text/strings.ts";
import type { ReplyWriter } from "../../resp/reply.ts";

const COMMA = 0x2c;
const COLON = 0x3a;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
const COPY_STEP_BYTES = 256 * 1024;

/**
 * How a JSON value is written as RESP.
 * - `bracketed`, for JSON.RESP: a JSON array or object becomes an array whose first item is `[` or `{`. Booleans become strings.
 * - `native`: the arrays, maps and booleans of RESP3 are used.
 */
type Style = "bracketed" | "native";

export function* replyValue(
  reply: ReplyWriter,
  text: Buffer,
  { value, style }: { readonly value: ByteRange; readonly style: Style },
): Steps {
  const counts = isOpening(text[value.start]) ? yield* countItems(text, value) : [];
  let containerIndex = 0;
  for (let at = value.start; at < value.end;) {
    const start = at++;
    const byte = text[start];
    if (isOpening(byte)) {
      const count = counts[containerIndex++] as number;
      if (style === "bracketed") {
        reply.array(1 + count);
        reply.simple(byte === OPEN_ARRAY ? "[" : "{");
      } else if (byte === OPEN_ARRAY) reply.array(count);
      else reply.map(count / 2);
    } else if (byte !== COMMA && byte !== COLON && !isClosing(byte)) {
      at = yield* skipValue(text, start);
      if (kindAt(text, start) === "string") yield* replyBytes(reply, yield* decodeString(text, start, at));
      else replyOtherScalar(reply, text, { start, end: at, style });
    }
    if (isPauseDue(at - start)) yield;
  }
}

/** Counts the names and values directly inside each array or object, in a single pass. Returns the counts in text order. */
function* countItems(text: Buffer, { start, end }: ByteRange): Steps<Uint32Array> {
  const counts = new Uint32Array((end - start) >> 1);
  const open: number[] = [];
  let containerCount = 0;
  for (let at = start; at < end;) {
    const byte = text[at];
    const parent = open.at(-1);
    if (isClosing(byte)) open.pop();
    if (isClosing(byte) || byte === COMMA || byte === COLON) at++;
    else {
      if (parent !== undefined) counts[parent] = (counts[parent] as number) + 1;
      if (isOpening(byte)) open.push(containerCount++);
      at = isOpening(byte) ? at + 1 : yield* skipValue(text, at);
    }
    if (isPauseDue()) yield;
  }
  return counts;
}

function* replyBytes(reply: ReplyWriter, bytes: Buffer): Steps {
  reply.bulkBegin(bytes.length, 0);
  for (let at = 0; at < bytes.length; at += COPY_STEP_BYTES) {
    if (at > 0) yield;
    reply.raw(bytes, at, Math.min(bytes.length, at + COPY_STEP_BYTES));
  }
  reply.bulkEnd();
}

function replyOtherScalar(
  reply: ReplyWriter,
  text: Buffer,
  { start, end, style }: ByteRange & { readonly style: Style },
): void {
  const kind = kindAt(text, start);
  if (kind === "null") reply.nil();
  else if (kind === "boolean") {
    const word = text.toString("latin1", start, end);
    if (style === "native") reply.boolean(word === "true");
    else reply.simple(word);
  } else if (style === "native") replyNativeNumber(reply, readWideNumber(text, start, end));
  else {
    const number = readNumber(text, start, end);
    if (typeof number === "bigint") reply.integer(number);
    else reply.double(number);
  }
}

/** Writes a RESP integer or double. An integer above the signed 64-bit range is sent as a double, with all its digits. */
export function replyNativeNumber(reply: ReplyWriter, value: JsonNumber): void {
  if (typeof value === "bigint" && isInt64(value)) reply.integer(value);
  else reply.double(Number(value), formatNumber(value));
}

function isOpening(byte: number | undefined): boolean {
  return byte === OPEN_ARRAY || byte === OPEN_OBJECT;
}

function isClosing(byte: number | undefined): boolean {
  return byte === CLOSE_ARRAY || byte === CLOSE_OBJECT;
}
