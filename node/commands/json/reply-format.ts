/** The option FORMAT of JSON.GET and JSON.ARRPOP, which asks for values as RESP3 replies instead of JSON text. */

import type { Argv } from "../../base/argv.ts";
import type { Steps } from "../../base/steps.ts";
import { isContainerAt } from "../../datatypes/json/paths/scanner.ts";
import type { ByteRange } from "../../datatypes/json/splice.ts";
import type { ReplyWriter } from "../../resp/reply.ts";
import { isWord, optionWord } from "../argument-reader.ts";
import { replyBytes } from "./each-match.ts";
import { replyValue } from "./value-reply.ts";

/**
 * The values of the FORMAT option:
 * - STRING: the whole reply is one JSON text.
 * - STRINGS: each value is a JSON text.
 * - EXPAND1: scalars are RESP3 values, while arrays and objects stay JSON text.
 * - EXPAND: all values are RESP3 values.
 */
const FORMATS = ["STRING", "STRINGS", "EXPAND1", "EXPAND"] as const;
export type ReplyFormat = (typeof FORMATS)[number];

const FORMAT = optionWord("format");
const FORMAT_WORDS = FORMATS.map(optionWord);

/** Whether argument `index` is the FORMAT option. If the word FORMAT is the last argument, it is a legacy path instead. */
export function isFormatOption(argv: Argv, index: number): boolean {
  return index + 1 < argv.count && isWord(argv, index, FORMAT);
}

export function formatAt(argv: Argv, index: number): ReplyFormat | undefined {
  return FORMATS[FORMAT_WORDS.findIndex((word) => isWord(argv, index, word))];
}

export function wrongFormatText(textFormat: "STRING" | "STRINGS"): string {
  return `ERR wrong reply format: FORMAT takes ${textFormat}, EXPAND1 or EXPAND`;
}

export function needsResp3Text(format: ReplyFormat): string {
  return `ERR FORMAT ${format} is not supported on RESP2: send HELLO 3 first`;
}

export function replyInFormat(
  reply: ReplyWriter,
  text: Buffer,
  { value, format }: { readonly value: ByteRange; readonly format: ReplyFormat },
): Steps {
  const isExpanded = format === "EXPAND" || (format === "EXPAND1" && !isContainerAt(text, value.start));
  return isExpanded
    ? replyValue(reply, text, { value, style: "native" })
    : replyBytes(reply, text.subarray(value.start, value.end));
}
