/**
 * Heartbeat, HeartbeatReply: a node asks another for a grant. Nodes of protocol 3 also send GrantSet, which names slots;
 * from protocol 4 on a grant is for the whole node, the set is 0 and no slot is refused. From protocol 8 on a reply ends
 * with the clock of its sender.
 *
 * Example: heartbeat 5 at epoch 9 that asks for 1,000 ms for set 2 =
 * `00 00 00 05  00 00 00 00 00 00 00 09  00 00 03 e8  00 00 00 02`.
 */

import { BOOLEAN, joined, list, record, trailing, U16, U32, U64, type ValueOf } from "./layout.ts";

export const heartbeatCodec = record({
  sequence: U32,
  epoch: U64,
  /** How long a grant is asked for; 0 for none. */
  grantMs: U32,
  /** The set of slots it is asked for, given by GrantSet; 0 for none. */
  grantSet: U32,
});
export type Heartbeat = ValueOf<typeof heartbeatCodec>;

const peerClockCodec = record({
  /** Milliseconds since 1970. */
  wallMs: U64,
  /** The CRC-32 of the name of the sender's machine; 0 if it has none. */
  machine: U32,
});
export type PeerClock = ValueOf<typeof peerClockCodec>;

const grantCodec = record({
  sequence: U32,
  epoch: U64,
  /** What is granted for the set without the refused slots; 0 for nothing. */
  grantMs: U32,
  grantSet: U32,
  /** The slots that the granter grants nothing for, each with the term that it knows. */
  refused: list(record({ table: U32, slot: U16, term: U64 })),
});

export const heartbeatReplyCodec = joined(grantCodec, trailing("clock", peerClockCodec));
export type HeartbeatReply = ValueOf<typeof heartbeatReplyCodec>;

export const grantSetCodec = record({
  grantSet: U32,
  /** The first message of a set; the others add to it. */
  isBeginning: BOOLEAN,
  /** The slots that the sender leads, each with its own replica and term. */
  slots: list(record({ table: U32, slot: U16, replica: U64, term: U64 })),
});
