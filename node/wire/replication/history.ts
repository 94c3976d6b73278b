/**
 * HistoryAsk, HistoryAnswer: before a node drops a replica,
 * it asks the slot's leader where each term ended (docs/formats/peer-wire.md).
 *
 * Example: the question for slot 3 of table 1 = `00 00 00 01  00 03`.
 */

import { list, record, U16, U32, U64, type ValueOf } from "../layout.ts";

export const historyAskCodec = record({ table: U32, slot: U16 });
export type HistoryAsk = ValueOf<typeof historyAskCodec>;

/** The last index of each remembered term, oldest first. Empty if the node does not lead the slot. */
export const historyAnswerCodec = record({ termEnds: list(record({ term: U64, index: U64 })) });
export type HistoryAnswer = ValueOf<typeof historyAnswerCodec>;
