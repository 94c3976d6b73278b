/**
 * Escapes client-supplied bytes, such as a key, into one line that is safe for terminals and web pages.
 * Visible UTF-8 is kept. A backslash is doubled, and all other bytes become `\n`, `\r`, `\t` or `\xNN`.
 * So different inputs never look the same.
 */

import { isUtf8 } from "node:buffer";

const NAMED: Readonly<Record<string, string>> = { "\\": "\\\\", "\n": "\\n", "\r": "\\r", "\t": "\\t" };
/** Matches, in latin1 text, a possible UTF-8 sequence, a byte that is not printable ASCII, or a backslash. */
const SUSPECT = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^ -~]|\\/g;
/**
 * Matches characters that a reader cannot see or tell apart: control characters, bidirectional marks,
 * Unicode spaces and zero-width characters.
 */
const INVISIBLE = /[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/u;

export function escapeBytes(bytes: Buffer): string {
  return bytes.toString("latin1").replace(SUSPECT, (found) => {
    const sequence = Buffer.from(found, "latin1");
    if (found.length > 1 && isUtf8(sequence) && !INVISIBLE.test(sequence.toString())) return sequence.toString();
    return NAMED[found] ?? sequence.toString("hex").replace(/../g, "\\x$&");
  });
}
