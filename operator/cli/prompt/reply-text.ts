/** Formats replies as redis-cli does. Output for a terminal contains no control characters except newlines. Pure. */

import { escapeControls } from "../../../node/base/text/escape-controls.ts";
import { quoteBytes } from "../../../node/base/text/quote-bytes.ts";
import type { ShownReply } from "./reply-reader.ts";

type Aggregate = Extract<ShownReply, { items: unknown }>;

const EMPTY = { array: "array", set: "set", map: "hash", push: "push" } as const;
const MARKS = { array: ")", set: "~", map: "#", push: ")" } as const;

/** Matches commands such as INFO, whose reply is human-readable text and is printed without quotes. */
const REPORTS =
  /^(info|lolwut|client (list|info)|(pk)?cluster (nodes|info)|memory (doctor|malloc-stats)|latency (doctor|graph))( |$)/;

/** Formats a reply for a terminal, without a trailing newline. @param command the command that got this reply, if known. */
export function formatReply(reply: ShownReply, command: readonly Buffer[] = []): string {
  const words = command.slice(0, 2).map((word) => word.toString("latin1", 0, 16).toLowerCase());
  const isReport = reply.kind === "string" && REPORTS.test(words.join(" "));
  return formatPart(isReport ? { kind: "verbatim", bytes: reply.bytes } : reply, "");
}

function formatPart(reply: ShownReply, indent: string): string {
  switch (reply.kind) {
    case "nil":
      return "(nil)";
    case "status":
      return escapeControls(reply.text);
    case "boolean":
      return reply.text === "t" ? "(true)" : "(false)";
    case "bignum":
      return `(big number) ${escapeControls(reply.text)}`;
    case "error":
    case "integer":
    case "double":
      return `(${reply.kind}) ${escapeControls(reply.text)}`;
    case "string":
      return quoteBytes(reply.bytes.toString("latin1"));
    case "verbatim":
      return reply.bytes.toString("utf8").trimEnd().split(/\r?\n/).map(escapeControls).join("\n");
    default:
      return formatAggregate(reply, indent);
  }
}

function formatAggregate({ kind, items }: Aggregate, indent: string): string {
  if (items.length === 0) return `(empty ${EMPTY[kind]})`;
  const step = kind === "map" ? 2 : 1;
  const width = String(items.length / step).length;
  const inner = indent + " ".repeat(width + 2);
  const lines: string[] = [];
  for (let at = 0; at < items.length; at += step) {
    const parts = items.slice(at, at + step).map((item) => formatPart(item, inner));
    lines.push(`${String(at / step + 1).padStart(width)}${MARKS[kind]} ${parts.join(" => ")}`);
  }
  return lines.join(`\n${indent}`);
}

/** Formats a reply for scripts: unescaped strings, one element per line, and a trailing newline. */
export function formatRawReply(reply: ShownReply): Buffer {
  const parts: Buffer[] = [];
  const [lineEnd, space] = [Buffer.from("\n"), Buffer.from(" ")];
  const add = (part: ShownReply): void => {
    if ("bytes" in part) parts.push(part.bytes);
    else if ("text" in part) parts.push(Buffer.from(part.kind === "boolean" ? formatPart(part, "") : part.text));
    else if ("items" in part) {
      for (const [index, item] of part.items.entries()) {
        if (index > 0) parts.push(part.kind === "map" && index % 2 === 1 ? space : lineEnd);
        add(item);
      }
    }
  };
  add(reply);
  parts.push(lineEnd);
  return Buffer.concat(parts);
}
