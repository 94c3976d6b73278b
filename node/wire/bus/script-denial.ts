/**
 * The bus topic `scriptDenials` (docs/formats/peer-wire.md). When ACL rules deny a command inside a forwarded script, the denial
 * is sent to the client's node, which records it in ACL LOG.
 *
 * Example: client 5 of user `t_a` in table 1 was denied the key `k` =
 * `00 00 00 01  00 00 00 00 00 00 00 05  03 74 5f 61  01  01 6b`.
 */

import { LATIN1, oneOf, record, TABLE_ID, TEXT, U64, type ValueOf } from "../layout.ts";

export const scriptDenialCodec = record({
  table: TABLE_ID,
  clientId: U64,
  login: TEXT,
  reason: oneOf("reason of a denial", ["command", "key", "channel"]),
  object: LATIN1,
});
export type ScriptDenialMessage = ValueOf<typeof scriptDenialCodec>;
