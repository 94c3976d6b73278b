/**
 * The bus request with which a node looks up a SCAN cursor that another node has issued (docs/formats/peer-wire.md).
 * The reply is the position at which the scan continues. It is empty if the cursor is unknown.
 *
 *   u64 cursor · u32 table · u8 database · bytes prefix
 *
 * Example: cursor 2^46 + 1 for the prefix `a` in database 2 of table 7 = `00 00 40 00 00 00 00 01  00 00 00 07  02  01 61`.
 */

import { LATIN1, record, U8, U32, U64, type ValueOf } from "../layout.ts";

export const cursorQuestionCodec = record({ cursor: U64, table: U32, database: U8, prefix: LATIN1 });
export type CursorQuestion = ValueOf<typeof cursorQuestionCodec>;
