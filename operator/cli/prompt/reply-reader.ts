/**
 * Parses RESP2 and RESP3 replies incrementally, for display. Unlike `PLAIN_REPLIES`, it keeps each reply's RESP type.
 * Numbers are kept as text, because a 64-bit integer does not fit a JavaScript number. Pure.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import { type ReplyFormat, ReplyParser } from "../../redis/reply-parser.ts";

export type ShownReply =
  | { readonly kind: "status" | "error" | "integer" | "double" | "bignum" | "boolean"; readonly text: string }
  | { readonly kind: "string" | "verbatim"; readonly bytes: Buffer }
  | { readonly kind: "nil" }
  /** An aggregate reply. For a map, `items` alternates between keys and values. */
  | { readonly kind: "array" | "set" | "map" | "push"; readonly items: readonly ShownReply[] };

const LINES = { "+": "status", "-": "error", ",": "double", "(": "bignum", "#": "boolean" } as const;
const AGGREGATES = { "*": "array", "~": "set", "%": "map", ">": "push" } as const;
/**
 * The maximum size of one reply as received.
 * The printed text can be four times as large, because binary bytes are escaped as `\xNN`.
 */
export const MAX_REPLY_BYTES = 128 * 1024 * 1024;

const SHOWN_REPLIES: ReplyFormat<ShownReply> = {
  types: "+-:,(#_$=!*~%>|",
  maxLineBytes: 1024 * 1024,
  maxDepth: 256,
  partBytes: 64,
  refusal: "the reply is not in the Redis protocol",
  nil: { kind: "nil" },
  line: (type, text) => ({ kind: LINES[type as keyof typeof LINES], text: Buffer.from(text, "latin1").toString() }),
  integer: (exact) => ({ kind: "integer", text: String(exact) }),
  bulk(type, bytes) {
    if (type === "!") return { kind: "error", text: bytes.toString("utf8") };
    return type === "=" ? { kind: "verbatim", bytes: bytes.subarray("txt:".length) } : { kind: "string", bytes };
  },
  aggregate: (type, items) => ({ kind: AGGREGATES[type as keyof typeof AGGREGATES], items }),
};

export class ReplyReader {
  readonly #done: (ShownReply | undefined)[] = [];
  readonly #parser = new ReplyParser(SHOWN_REPLIES, {
    maxBytes: () => MAX_REPLY_BYTES,
    take: (reply) => this.#done.push(reply),
  });

  /**
   * Parses the next chunk, and returns the replies that are now complete.
   * @throws OperatingError `NotRedis` or `TooLarge`. The reader is then unusable.
   */
  push(chunk: Buffer): ShownReply[] {
    this.#parser.push(chunk);
    const done = this.#done.splice(0);
    if (!this.#parser.isTooLarge && done.every((reply) => reply !== undefined)) return done;
    const text = `the reply is larger than ${formatBytes(MAX_REPLY_BYTES)}: read it in parts, with a range or a SCAN`;
    throw new OperatingError("TooLarge", text);
  }
}
