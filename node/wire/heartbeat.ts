/**
 * Heartbeat asks another node for a lease vote (a "grant"), and HeartbeatReply answers it.
 * A vote covers the whole node. The reply also carries the voter's clock, and names the link's streams that are behind.
 *
 * Example: heartbeat 5 at epoch 9, which asks for a vote of 1,000 ms =
 * `00 00 00 05  00 00 00 00 00 00 00 09  00 00 03 e8  00 00 00 00`.
 */

import { list, padded, record, U32, U64, VARINT, type ValueOf } from "./layout.ts";

export const heartbeatCodec = record({
  sequence: U32,
  epoch: U64,
  /** The requested duration of the lease vote, or 0 if none is requested. */
  grantMs: padded(U32, 4),
});
export type Heartbeat = ValueOf<typeof heartbeatCodec>;

const peerClockCodec = record({
  /** Milliseconds since 1970. */
  wallMs: U64,
  /** The CRC-32 of the name of the sender's machine; 0 if it has none. */
  machine: U32,
});
export type PeerClock = ValueOf<typeof peerClockCodec>;

/** The `lastIndex` of a stream on which the leader sends no more entries. No follower can be behind index 0. */
export const STREAM_ENDED = 0;

/** A stream whose follower has not acknowledged the leader's whole log, and the last index of that log. */
const behindStreamCodec = record({ stream: VARINT, lastIndex: VARINT });
export type BehindStream = ValueOf<typeof behindStreamCodec>;

export const heartbeatReplyCodec = record({
  sequence: U32,
  epoch: U64,
  /** The duration of the lease vote, or 0 if none is given. */
  grantMs: padded(U32, 5),
  clock: peerClockCodec,
  behind: list(behindStreamCodec),
});
export type HeartbeatReply = ValueOf<typeof heartbeatReplyCodec>;
