/**
 * Formats events as JSON lines (docs/formats/changes.md).
 * A line is yielded in pieces, because it can exceed V8's maximum string length.
 *
 * A key or argument becomes a JSON string if it is valid UTF-8 of at most MAX_TEXT_BYTES, and otherwise `{"base64": "…"}`.
 * Example: `63 c3 a9` is "cé", and `ff 00` is {"base64":"/wA="}.
 */

import { escapeOutput } from "../../../node/base/text/escape-controls.ts";
import { formatTime } from "../../../node/base/text/format-time.ts";
import type { ChangeEvent } from "./change-events.ts";

const MAX_TEXT_BYTES = 16 * 1024 * 1024;
/** How many bytes are encoded as base64 at a time. It is a multiple of 3, so that only the last piece gets padding. */
const BASE64_PIECE_BYTES = 3 * 256 * 1024;

export function* formatEvent(event: ChangeEvent): Generator<string> {
  const { type } = event;
  if (type === "gap") {
    yield `${toJson({ type, from: formatTime(event.fromMs), until: formatTime(event.untilMs), slots: event.slots })}\n`;
    return;
  }
  if (type === "damage") {
    yield `${toJson(event)}\n`;
    return;
  }
  const command = toJson(event.command.toUpperCase());
  const place = `"slot":${event.slot},"term":${event.term},"index":${event.index}`;
  yield `{"type":"${type}","time":"${formatTime(event.timeMs)}",${place},"command":${command}`;
  if (type === "change") {
    yield `,"database":${event.database}`;
    yield* formatList("keys", event.keys);
    if (event.arguments !== undefined) yield* formatList("arguments", event.arguments);
  } else if (event.databases.length > 0) yield `,"databases":${toJson(event.databases)}`;
  yield event.isVoided ? ',"voided":true}\n' : "}\n";
}

function toJson(value: unknown): string {
  return escapeOutput(JSON.stringify(value));
}

function* formatList(name: string, list: readonly Buffer[]): Generator<string> {
  yield `,"${name}":[`;
  for (const [at, bytes] of list.entries()) {
    const comma = at === 0 ? "" : ",";
    const text = bytes.length <= MAX_TEXT_BYTES ? bytes.toString() : undefined;
    // Decoding replaces invalid UTF-8 with U+FFFD, so only text with that character needs the round-trip check.
    if (text !== undefined && (!text.includes("\ufffd") || Buffer.from(text).equals(bytes))) {
      yield comma + toJson(text);
      continue;
    }
    yield `${comma}{"base64":"`;
    for (let start = 0; start < bytes.length; start += BASE64_PIECE_BYTES)
      yield bytes.toString("base64", start, start + BASE64_PIECE_BYTES);
    yield '"}';
  }
  yield "]";
}
