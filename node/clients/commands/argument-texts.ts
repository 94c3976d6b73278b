/**
 * Helpers that read arguments as strings and write strings as replies.
 * Session commands are rare enough to afford the allocations.
 */

import type { Argv } from "../../base/argv.ts";
import { matchesGlob } from "../../datatypes/glob.ts";
import type { ReplyWriter } from "../../resp/reply.ts";

/** The arguments from position `from` on. */
export function readTexts(argv: Argv, from: number): string[] {
  return Array.from({ length: Math.max(0, argv.count - from) }, (_, i) => argv.text(from + i));
}

/** The arguments from position `from` on, in lower case. */
export function readNames(argv: Argv, from: number): string[] {
  return readTexts(argv, from).map((text) => text.toLowerCase());
}

/** Whether `name` matches a glob pattern, with the syntax of KEYS. */
export function matchesPattern(pattern: Buffer, name: string): boolean {
  const whole = (buf: Buffer) => ({ buf, start: 0, end: buf.length });
  return matchesGlob(whole(pattern), whole(Buffer.from(name)));
}

/** Replies with an array of bulk strings. */
export function replyTexts(reply: ReplyWriter, texts: readonly string[]): void {
  reply.array(texts.length);
  for (const text of texts) reply.bulkText(text);
}
