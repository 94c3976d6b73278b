/**
 * Heartbeat asks another node for a lease vote (a "grant"), and HeartbeatReply answers it.
 * - In protocol 3, a vote covers only the slots that were listed in a GrantSet message.
 * - From protocol 4 on, a vote covers the whole node. `grantSet` is then 0, and `refused` is empty.
 * - From protocol 8 on, the reply also carries the voter's clock.
 * - From protocol 11 on, the reply also names the link's streams that are behind.
 *
 * Example: heartbeat 5 at epoch 9, which asks for a vote of 1,000 ms for GrantSet 2 =
 * `00 00 00 05  00 00 00 00 00 00 00 09  00 00 03 e8  00 00 00 02`.
 */

import { BOOLEAN, joined, list, record, trailing, U16, U32, U64, VARINT, type ValueOf } from "./layout.ts";

export const heartbeatCodec = record({
  sequence: U32,
  epoch: U64,
  /** The requested duration of the lease vote, or 0 if none is requested. */
  grantMs: U32,
  /** The id of the GrantSet whose slots the request covers, or 0. */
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
  /** The duration of the lease vote, or 0 if none is given. It does not cover the slots in `refused`. */
  grantMs: U32,
  grantSet: U32,
  /** The slots for which the lease vote is refused, each with the term that the voter knows. */
  refused: list(record({ table: U32, slot: U16, term: U64 })),
});

/** The `lastIndex` of a stream on which the leader sends no more entries. No follower can be behind index 0. */
export const STREAM_ENDED = 0;

/** A stream whose follower has not acknowledged the leader's whole log, and the last index of that log. */
const behindStreamCodec = record({ stream: VARINT, lastIndex: VARINT });
export type BehindStream = ValueOf<typeof behindStreamCodec>;

/** A reply with `behind` must have `clock` too. */
export const heartbeatReplyCodec = joined(
  joined(grantCodec, trailing("clock", peerClockCodec)),
  trailing("behind", list(behindStreamCodec)),
);
export type HeartbeatReply = ValueOf<typeof heartbeatReplyCodec>;

export const grantSetCodec = record({
  grantSet: U32,
  /** A long list of slots is sent in several GrantSet messages. This is true in the first, and the others add to its list. */
  isBeginning: BOOLEAN,
  /** The slots that the sender leads, each with the id of the sender's replica and the term in which it leads. */
  slots: list(record({ table: U32, slot: U16, replica: U64, term: U64 })),
});
