/**
 * Parses a request's JSON body. The nesting depth is checked first: parsing a few megabytes of brackets takes more than a second,
 * during which the manager could not renew leases or answer requests.
 */

import { messageOf } from "../../../node/base/errors.ts";

/** The deepest nesting that a JSON body may have. It is at least twice the depth of any valid request. */
export const MAX_JSON_DEPTH = 16;

/** Invalid UTF-8 is refused instead of being replaced. */
const UTF8 = new TextDecoder("utf-8", { fatal: true });

export type JsonBody =
  { readonly ok: true; readonly value: unknown } | { readonly ok: false; readonly message: string };

/** Returns the parsed value, or a message that says why the body is invalid. */
export function parseJsonBody(body: Buffer): JsonBody {
  if (isDeeperThan(body, MAX_JSON_DEPTH)) {
    return { ok: false, message: `the body's JSON is nested more than ${MAX_JSON_DEPTH} deep` };
  }
  try {
    return { ok: true, value: JSON.parse(UTF8.decode(body)) };
  } catch (error) {
    return { ok: false, message: `the body is not JSON: ${messageOf(error)}` };
  }
}

/** Whether more than `limit` arrays and objects are open at once; brackets in strings do not count. */
function isDeeperThan(json: Buffer, limit: number): boolean {
  let depth = 0;
  let isString = false;
  for (let at = 0; at < json.length; at += 1) {
    const byte = json[at];
    if (byte === 0x22) isString = !isString;
    else if (isString) at += byte === 0x5c ? 1 : 0;
    else if (byte === 0x5b || byte === 0x7b) depth += 1;
    else if (byte === 0x5d || byte === 0x7d) depth -= 1;
    if (depth > limit) return true;
  }
  return false;
}
