/**
 * The bus messages that implement client-side caching (CLIENT TRACKING) across nodes (docs/formats/peer-wire.md).
 * Both directions use the same format:
 *
 *   message = kind:u8  table:u32  id:u64  count:varint  name:bytes × count
 *
 * Example: a client has read `k` in table 1 = `01  00 00 00 01  00 00 00 00 00 00 00 00  01  01 6b`.
 */

import { LATIN1, list, oneOf, record, TABLE_ID, U64, type ValueOf } from "../layout.ts";

/** The kinds of tracking message. A kind is encoded as its index in this list, so add new kinds only at the end. */
const KINDS = [
  // A tracking client's node sends these to the leaders.
  "begin",
  "read",
  "end",
  // A leader sends the following kinds to the tracking client's node.
  "changed",
  "dropped",
  "scriptRead",
  "flushed",
  "lost",
  // The remaining kinds implement CLIENT TRACKING's REDIRECT. They go to the node to which the target client is connected, except
  // for `gone`, which that node sends back.
  "find",
  "attach",
  "detach",
  "redirect",
  "redirectAll",
  "gone",
] as const;

export type TrackingKind = (typeof KINDS)[number];

/**
 * Clients with CLIENT TRACKING get lane numbers from this value on.
 * When such a client writes a key, the leader includes the lane number in the invalidation, which identifies the writer.
 */
export const FIRST_TRACKED_LANE = 2 ** 30;

export const trackingCodec = record({
  kind: oneOf("kind of tracking message", KINDS),
  table: TABLE_ID,
  /** Depending on `kind`, a lane number or a client id. It is 0 if the message needs neither. */
  id: U64,
  /** Keys or prefixes. */
  names: list(LATIN1),
});
export type TrackingMessage = ValueOf<typeof trackingCodec>;
