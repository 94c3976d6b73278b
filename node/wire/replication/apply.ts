/**
 * ApplyAsk prepares a hand-over. Before the leader fences slots, it asks their successor to apply all entries in its log.
 * The reply is Applied, which has no fields and carries the request's message id (docs/formats/peer-wire.md).
 *
 * Example: slot 3 of table 1 = `01  00 00 00 01  00 03`.
 */

import { list, record, U16, U32, type ValueOf } from "../layout.ts";

export const applyAskCodec = record({ slots: list(record({ table: U32, slot: U16 })) });
export type ApplyAsk = ValueOf<typeof applyAskCodec>;
