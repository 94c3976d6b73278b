/**
 * The payload of the topic `scriptDenials` on the bus (docs/formats/peer-wire.md): a command of a user's script that its
 * rules denied, for ACL LOG at the node of the script's client.
 *
 * Example: the key `k` for client 5 of user `t_a` in table 1 =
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
