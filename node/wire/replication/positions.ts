/**
 * PositionsAsk and PositionsAnswer: before a replica starts to lead, it asks the slot's other replicas where their logs end
 * (docs/formats/peer-wire.md). One message covers all slots that two nodes share.
 * The answer lists only the slots that differ from the candidate's own state, so idle slots cost nothing.
 *
 * Example: an answer that lists slot 3 of table 1, copying, highest term 4, with nothing in its log =
 * `01  00 00 00 01  00 03  01  00 00 00 00 00 00 00 04` and 20 bytes 00.
 */

import { BOOLEAN, joined, list, oneOf, record, U16, U32, U64, type ValueOf } from "../layout.ts";
import { POSITION } from "./binlog-sync.ts";

/** A slot that the sender intends to lead. */
const ASKED_SLOT = record({
  table: U32,
  slot: U16,
  /** The id of the sender's replica. */
  replica: U64,
  /** The term in which the sender intends to lead. */
  term: U64,
  /** The end of the sender's log. */
  last: POSITION,
});
export type AskedSlot = ValueOf<typeof ASKED_SLOT>;

export const positionsAskCodec = record({
  /** The epoch of the sender's topology. */
  epoch: U64,
  /** If true, each receiving replica must durably promise not to follow a leader whose term is older than the requested term. */
  wantsPromise: BOOLEAN,
  slots: list(ASKED_SLOT),
});
export type PositionsAsk = ValueOf<typeof positionsAskCodec>;

const STANDING_KIND = oneOf("standing of a replica", [
  // The normal case: the replica does not follow a leader whose term is older than the term in the request.
  // If the request set `wantsPromise`, the replica has also promised never to do so.
  "standing",
  // Like `standing`, but the replica is receiving a snapshot, so its position is meaningless.
  "copying",
  // The replica leads the slot, in a term that it considers valid.
  "leading",
  // The node has no replica of the slot.
  "absent",
  // The replica refuses the promise. It already knows the requested term or a higher one, or it knows another leader.
  "refusing",
  // Like `standing`, but the replica's log may have lost acknowledged entries.
  "suspect",
  // Like `suspect`, but the replica's volume was restored from a snapshot, so it may have lost synced entries too.
  "restored",
]);
export type StandingKind = ValueOf<typeof STANDING_KIND>;

/** A replica's state, as reported in a PositionsAnswer. */
const STANDING = record({
  kind: STANDING_KIND,
  /** The highest term that the replica has seen. */
  term: U64,
  last: POSITION,
});
export type Standing = ValueOf<typeof STANDING>;

const SLOT_STANDING = joined(record({ table: U32, slot: U16 }), STANDING);
export type SlotStanding = ValueOf<typeof SLOT_STANDING>;

/**
 * The reply to a PositionsAsk: the state of the answering node's replicas. A slot is omitted if both of these hold:
 * - Its log ends at the same position as the asking node's log.
 * - Its replica has seen no term above the one in the request.
 */
export const positionsAnswerCodec = record({ slots: list(SLOT_STANDING) });
export type PositionsAnswer = ValueOf<typeof positionsAnswerCodec>;
