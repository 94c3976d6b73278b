/**
 * PositionsAsk, PositionsAnswer: before a replica leads it asks the others of its slots where their logs stand
 * (docs/formats/peer-wire.md). One message for all slots of a pair of nodes; the answer lists only the slots
 * where something differs from what the asker said of itself, so idle slots cost nothing.
 *
 * Example: an answer that lists slot 3 of table 1, copying, highest term 4, with nothing in its log =
 * `01  00 00 00 01  00 03  01  00 00 00 00 00 00 00 04` and 20 bytes 00.
 */

import { BOOLEAN, joined, list, oneOf, record, U16, U32, U64, type ValueOf } from "../layout.ts";
import { POSITION } from "./binlog-sync.ts";

/** A slot that the asker means to lead. */
const ASKED_SLOT = record({
  table: U32,
  slot: U16,
  /** The asker's replica. */
  replica: U64,
  /** The term that it means to lead in. */
  term: U64,
  /** Where its own log ends. */
  last: POSITION,
});
export type AskedSlot = ValueOf<typeof ASKED_SLOT>;

export const positionsAskCodec = record({
  /** The epoch of the sender's topology. */
  epoch: U64,
  /** Asks for a durable promise to follow nobody in an older term. */
  wantsPromise: BOOLEAN,
  slots: list(ASKED_SLOT),
});
export type PositionsAsk = ValueOf<typeof positionsAskCodec>;

const STANDING_KIND = oneOf("standing of a replica", [
  // It follows nobody in an older term than the asked one; the promise is made where one was asked for.
  "standing",
  // As `standing`, but it is in the middle of a copy, so its position says nothing.
  "copying",
  // It leads the slot in a term that it holds to be valid.
  "leading",
  // The node has no replica of the slot.
  "absent",
  // It does not promise, because it knows this term or a higher one, or another leader.
  "refusing",
  // As `standing`, but its log may have lost entries that it had acknowledged. From protocol 7 on.
  "suspect",
]);
export type StandingKind = ValueOf<typeof STANDING_KIND>;

/** What a replica says of itself. */
const STANDING = record({
  kind: STANDING_KIND,
  /** The highest term that it has seen. */
  term: U64,
  last: POSITION,
});
export type Standing = ValueOf<typeof STANDING>;

const SLOT_STANDING = joined(record({ table: U32, slot: U16 }), STANDING);
export type SlotStanding = ValueOf<typeof SLOT_STANDING>;

/** Asked slots that are not listed stand where the asker's do, and have seen no higher term than the asked one. */
export const positionsAnswerCodec = record({ slots: list(SLOT_STANDING) });
export type PositionsAnswer = ValueOf<typeof positionsAnswerCodec>;
