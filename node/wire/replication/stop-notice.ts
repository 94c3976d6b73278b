/**
 * What a node sends to its peers while it stops (docs/formats/peer-wire.md, Stopping). Stopping says how far its stop has come.
 * FinalPositions says where its logs end. FinalPositionsKept, which has no fields, answers the last part.
 *
 * Example: a Stopping of a node that makes no more entries = `01`.
 */

import { BOOLEAN, ID128, list, record, TABLE_ID, U16, U64, type ValueOf } from "../layout.ts";
import { POSITION } from "./binlog-sync.ts";

/** Slots in one message. Each takes 34 bytes, so a message stays within a frame. */
export const MAX_FINAL_POSITIONS = 20_000;

export const stoppingCodec = record({
  /** The sender makes no more entries, and has waited for its followers to take the last ones. */
  isDrained: BOOLEAN,
});
export type Stopping = ValueOf<typeof stoppingCodec>;

const FINAL_POSITION = record({
  table: TABLE_ID,
  slot: U16,
  /** The highest term that the sender's replica has seen. */
  term: U64,
  last: POSITION,
});
export type FinalPosition = ValueOf<typeof FINAL_POSITION>;

export const finalPositionsCodec = record({
  /** The sender's process, as it has registered with the managers. */
  startId: ID128,
  /** No further part follows. */
  isLast: BOOLEAN,
  slots: list(FINAL_POSITION, MAX_FINAL_POSITIONS),
});
export type FinalPositions = ValueOf<typeof finalPositionsCodec>;
