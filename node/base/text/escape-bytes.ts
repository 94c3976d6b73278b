/**
 * Shows bytes that a client chose, such as a key, as one line that no terminal or page takes for anything but text.
 * Visible UTF-8 stays. A backslash is doubled, and all else becomes `\n`, `\r`, `\t` or `\xNN`, so different bytes give different texts.
 */

import { isUtf8 } from "node:buffer";

const NAMED: Readonly<Record<string, string>> = { "\\": "\\\\", "\n": "\\n", "\r": "\\r", "\t": "\\t" };
/** Over one character a byte: what may be a UTF-8 sequence, or a single byte that is not plain ASCII. */
const SUSPECT = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^ -~]|\\/g;
/** Controls, marks that change the direction of text, and whatever looks like a space or like nothing. */
const INVISIBLE = /[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/u;

export function escapeBytes(bytes: Buffer): string {
  return bytes.toString("latin1").replace(SUSPECT, (found) => {
    const sequence = Buffer.from(found, "latin1");
    if (found.length > 1 && isUtf8(sequence) && !INVISIBLE.test(sequence.toString())) return sequence.toString();
    return NAMED[found] ?? sequence.toString("hex").replace(/../g, "\\x$&");
  });
}
