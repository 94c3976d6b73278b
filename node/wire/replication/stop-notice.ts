/**
 * The messages that a node sends to its peers while it shuts down (docs/formats/peer-wire.md, Stopping).
 * `Stopping` reports the progress of the shutdown. `FinalPositions` reports where the node's logs end, possibly in several parts.
 * `FinalPositionsKept` has no fields, and acknowledges the last part.
 *
 * Example: a `Stopping` from a node that appends no more entries = `01`.
 */

import { BOOLEAN, ID128, list, record, TABLE_ID, U16, U64, type ValueOf } from "../layout.ts";
import { POSITION } from "./binlog-sync.ts";

/** The most slots in one FinalPositions message. At 34 bytes each, they fit into one frame. */
export const MAX_FINAL_POSITIONS = 20_000;

export const stoppingCodec = record({
  /** True once the sender has stopped appending log entries, and has waited for its followers to receive the last entries. */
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
  /** The id of the sender's process, as registered with the managers. */
  startId: ID128,
  /** True in the sender's last FinalPositions message. A node with many slots sends several. */
  isLast: BOOLEAN,
  slots: list(FINAL_POSITION, MAX_FINAL_POSITIONS),
});
export type FinalPositions = ValueOf<typeof finalPositionsCodec>;
