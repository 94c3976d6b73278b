/**
 * ApplyAsk: before a leader fences slots, it asks their successor to execute what its log has. Applied, which has no
 * fields, answers under the same id (docs/formats/peer-wire.md).
 *
 * Example: slot 3 of table 1 = `01  00 00 00 01  00 03`.
 */

import { list, record, U16, U32, type ValueOf } from "../layout.ts";

export const applyAskCodec = record({ slots: list(record({ table: U32, slot: U16 })) });
export type ApplyAsk = ValueOf<typeof applyAskCodec>;
