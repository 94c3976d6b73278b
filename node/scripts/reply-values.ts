/** Parses RESP2 replies from this cluster's own nodes into JavaScript values. */

import { headerNumber, lineEnd } from "../resp/reply-scan.ts";

/** A parsed reply. Strings are latin1, with one character for each byte. A nil reply is undefined. */
export type ReplyValue = string | undefined | ReplyValue[];

const ARRAY = 42;
const BULK = 36;

export function readReplyValue(buf: Buffer, cursor = { at: 0 }): ReplyValue {
  const start = cursor.at;
  cursor.at = lineEnd(buf, start);
  if (buf[start] !== ARRAY && buf[start] !== BULK) return buf.toString("latin1", start + 1, cursor.at - 2);
  const count = headerNumber(buf, start);
  if (count < 0) return undefined;
  if (buf[start] === ARRAY) return Array.from({ length: count }, () => readReplyValue(buf, cursor));
  cursor.at += count + 2;
  return buf.toString("latin1", cursor.at - count - 2, cursor.at - 2);
}
