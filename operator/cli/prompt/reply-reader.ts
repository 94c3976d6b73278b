/**
 * Reads RESP2 and RESP3 replies for display, in whatever pieces they arrive. Unlike the import's parser, it keeps each
 * reply's type, and numbers as their text: a 64-bit integer does not fit a JavaScript number. Pure.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { formatBytes } from "../../../node/base/text/format-bytes.ts";

export type ShownReply =
  | { readonly kind: "status" | "error" | "integer" | "double" | "bignum" | "boolean"; readonly text: string }
  | { readonly kind: "string" | "verbatim"; readonly bytes: Buffer }
  | { readonly kind: "nil" }
  /** A map's items alternate names and values. */
  | { readonly kind: AggregateKind; readonly items: readonly ShownReply[] };

type AggregateKind = "array" | "set" | "map" | "push" | "attribute";

const LINES = { "+": "status", "-": "error", ":": "integer", ",": "double", "(": "bignum", "#": "boolean" } as const;
const AGGREGATES = { "*": "array", "~": "set", "%": "map", ">": "push", "|": "attribute" } as const;
const BULKS = "$=!";
const MAX_LINE_BYTES = 1024 * 1024;
const MAX_DEPTH = 256;
/** What a part of a reply is counted as beside its bytes. */
const PART_BYTES = 64;
/** Its escaped text can take four times as much. */
export const MAX_REPLY_BYTES = 128 * 1024 * 1024;
const LF = 10;

export class ReplyReader {
  readonly #open: { readonly kind: AggregateKind; readonly items: ShownReply[]; left: number }[] = [];
  #done: ShownReply[] = [];
  #pieces: Buffer[] = [];
  #pieceBytes = 0;
  /** The bulk string that is arriving; its size includes the CR LF. */
  #bulk: { readonly type: string; readonly sizeBytes: number } | undefined;
  #replyBytes = 0;

  /** The replies that `chunk` completes. @throws OperatingError `NotRedis` or `TooLarge`; the reader is then unusable. */
  push(chunk: Buffer): ShownReply[] {
    for (let at = 0; at < chunk.length; ) {
      const bulk = this.#bulk;
      const wanted = bulk
        ? at + bulk.sizeBytes - this.#pieceBytes
        : chunk.indexOf(LF, at) + 1 || Number.POSITIVE_INFINITY;
      const piece = chunk.subarray(at, Math.min(wanted, chunk.length));
      this.#pieces.push(piece);
      this.#pieceBytes += piece.length;
      at += piece.length;
      if (!bulk && this.#pieceBytes > MAX_LINE_BYTES) throw notRedis();
      if (at < wanted) break;
      const bytes = this.#pieces.length === 1 ? piece : Buffer.concat(this.#pieces);
      this.#pieces = [];
      this.#pieceBytes = 0;
      this.#bulk = undefined;
      if (bulk) this.#takeBulk(bulk.type, bytes.subarray(0, -2));
      else this.#takeLine(bytes.toString("latin1", 0, 1), bytes.subarray(1, -2).toString("utf8"));
    }
    const done = this.#done;
    this.#done = [];
    return done;
  }

  #takeLine(type: string, text: string): void {
    this.#count(PART_BYTES + text.length);
    if (type === "_") this.#add({ kind: "nil" });
    else if (Object.hasOwn(LINES, type)) this.#add({ kind: LINES[type as keyof typeof LINES], text });
    else if (/^(-1|\d{1,12})$/.test(text)) this.#takeHeader(type, Number(text));
    else throw notRedis();
  }

  #takeHeader(type: string, size: number): void {
    const kind = Object.hasOwn(AGGREGATES, type) ? AGGREGATES[type as keyof typeof AGGREGATES] : undefined;
    if ((kind === undefined && !BULKS.includes(type)) || this.#open.length > MAX_DEPTH) throw notRedis();
    if (size < 0) this.#add({ kind: "nil" });
    else if (kind === undefined) {
      this.#count(size);
      this.#bulk = { type, sizeBytes: size + 2 };
    } else if (size === 0) this.#add({ kind, items: [] });
    else this.#open.push({ kind, items: [], left: kind === "map" || kind === "attribute" ? 2 * size : size });
  }

  #takeBulk(type: string, bytes: Buffer): void {
    if (type === "!") this.#add({ kind: "error", text: bytes.toString("utf8") });
    else if (type === "=") this.#add({ kind: "verbatim", bytes: bytes.subarray("txt:".length) });
    else this.#add({ kind: "string", bytes });
  }

  #add(part: ShownReply): void {
    // An attribute describes the next part, and is no part itself.
    for (let whole = part; whole.kind !== "attribute"; ) {
      const open = this.#open.at(-1);
      if (open === undefined) {
        this.#replyBytes = 0;
        this.#done.push(whole);
        return;
      }
      open.items.push(whole);
      if (--open.left > 0) return;
      this.#open.pop();
      whole = { kind: open.kind, items: open.items };
    }
  }

  #count(sizeBytes: number): void {
    this.#replyBytes += sizeBytes;
    if (this.#replyBytes <= MAX_REPLY_BYTES) return;
    const text = `the reply is larger than ${formatBytes(MAX_REPLY_BYTES)}: read it in parts, with a range or a SCAN`;
    throw new OperatingError("TooLarge", text);
  }
}

function notRedis(): OperatingError {
  return new OperatingError("NotRedis", "the reply is not in the Redis protocol");
}
