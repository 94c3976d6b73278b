/** The error replies that several JSON commands share. Libraries match on some of these words. */

import type { JsonKind } from "../../datatypes/json/paths/scanner.ts";
import { TOO_DEEP, TOO_LARGE } from "../../datatypes/json/text/fault.ts";

/** The limit on the JSON text in a reply for one document. A reply can be larger than the document, because matches can overlap. */
export const MAX_REPLY_TEXT_BYTES = 512 * 1024 * 1024;
/** An error message shows at most this many bytes of a path. */
const MAX_SHOWN_BYTES = 256;

/** Returns the reply for a JsonFault or a PathFault. */
export function faultText({ message }: { readonly message: string }): string {
  return `ERR ${message}`;
}

export const JSON_ERRORS = {
  noKey: "ERR could not perform this operation on a key that doesn't exist",
  notAtRoot: "ERR new objects must be created at the root",
  tooLarge: faultText(TOO_LARGE),
  tooDeep: faultText(TOO_DEEP),
  replyTooLarge: `ERR the reply would have more than ${MAX_REPLY_TEXT_BYTES} bytes of JSON text: ask for less at once`,
} as const;

/** Returns the error for a legacy path without a match. @param path the path as the client sent it, as a latin1 string. */
export function missingPathText(path: string): string {
  return `ERR ${namePath(path)} does not exist`;
}

/** Returns the error for a read of a path in a missing key. */
export function missingKeyText(path: string): string {
  return `${JSON_ERRORS.noKey}: ${namePath(path)} does not exist`;
}

/** Returns the error for a legacy path that matches only values of other types. */
export function wrongValueText(path: string, expected: JsonKind, found: JsonKind): string {
  const article = expected === "array" || expected === "object" ? "an" : "a";
  const problem = `${namePath(path)} is not ${article} ${expected}`;
  return `WRONGTYPE wrong type of path value - expected ${expected} but found ${found}: ${problem}`;
}

function namePath(path: string): string {
  return `Path '${path.slice(0, MAX_SHOWN_BYTES)}'`;
}
