/**
 * The bus messages with which nodes coordinate Lua scripts and functions (docs/formats/peer-wire.md).
 *
 *   kind:u8  table:u32  count:varint  text:bytes × count  count:varint  number:varint × count
 *
 * Example: the kind `find` with the text `ab`, for table 7 = `02  00 00 00 07  01 02 61 62  00`.
 */

import { LATIN1, list, oneOf, record, TABLE_ID, VARINT, type ValueOf } from "../layout.ts";

/** A kind's index is its number on the wire. Numbers are never reused. */
const KINDS = ["keep", "flush", "find", "exists", "functionsChanged", "running", "ended", "kill"] as const;

export const scriptMessageCodec = record({
  kind: oneOf("kind of message about scripts", KINDS),
  table: TABLE_ID,
  texts: list(LATIN1),
  numbers: list(VARINT),
});
export type ScriptMessage = ValueOf<typeof scriptMessageCodec>;
