/**
 * What nodes send and ask each other about scripts, on the bus (docs/formats/peer-wire.md).
 *
 *   u8 kind · u32 table · varint count × bytes · varint count × varint
 *
 * Example: `find` of `ab` in table 7 = `02  00 00 00 07  01 02 61 62  00`.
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
