/**
 * What nodes say to each other about client-side caching, on the bus and back (docs/formats/peer-wire.md).
 *
 *   message = kind:u8  table:u32  id:u64  count:varint  name:bytes × count
 *
 * Example: a client has read `k` in table 1 = `01  00 00 00 01  00 00 00 00 00 00 00 00  01  01 6b`.
 */

import { LATIN1, list, oneOf, record, TABLE_ID, U64, type ValueOf } from "../layout.ts";

/** A kind's number is its position, so this is append only. */
const KINDS = [
  // A tracking client's node sends these to the leaders.
  "begin",
  "read",
  "end",
  // A leader sends these back.
  "changed",
  "dropped",
  "scriptRead",
  "flushed",
  "lost",
  // These go to the node that has a REDIRECT target's connection. Only `gone` travels in the other direction.
  "find",
  "attach",
  "detach",
  "redirect",
  "redirectAll",
  "gone",
] as const;

export type TrackingKind = (typeof KINDS)[number];

/**
 * Lane numbers from this value on belong to clients that track keys.
 * A leader's invalidation names the writer's lane if it is one of these.
 */
export const FIRST_TRACKED_LANE = 2 ** 30;

export const trackingCodec = record({
  kind: oneOf("kind of tracking message", KINDS),
  table: TABLE_ID,
  /** The number of a lane or the id of a client, or 0. */
  id: U64,
  /** Keys or prefixes. */
  names: list(LATIN1),
});
export type TrackingMessage = ValueOf<typeof trackingCodec>;
