/**
 * The payload of the topic `quota` on the bus (docs/formats/peer-wire.md): what a node knows of tables with a quota.
 * A payload without reports asks only for the answer, which confirms the reports before it.
 *
 * Example: slot 3 of table 1 has 5 verified bytes, and nothing else is to be said =
 * `00 00 00 01  00  01 00 03 00 00 00 00 00 00 00 05 01  00 00  00 00 00 00 00 00 00 00  00  00 00 00 00  00 00 00 00  00 00 00 00`.
 */

import { BOOLEAN, flags, list, record, TABLE_ID, U16, U32, U64, untilEnd, type ValueOf } from "../layout.ts";

/** Keys that one report may name as read. */
export const MAX_READ_KEYS = 4096;
const MAX_SLOTS = 16_384;

const QUOTA_MESSAGE = record({
  table: TABLE_ID,
  /** `wantsSizes`: the sender asks for the sizes of all slots that the receiver leads. */
  flags: flags(["wantsSizes", "canEvict"]),
  /** Slots that the sender leads, and whose size has changed. */
  sizes: list(record({ slot: U16, usedBytes: U64, isVerified: BOOLEAN }), MAX_SLOTS),
  /** How cold the sender's next eviction candidates are (node/quota/core/size-ledger.ts), or 0 if unknown. */
  coldness: U16,
  /** The keys that the sender has evicted since it started. */
  evictedKeys: U64,
  /** Hashes of keys that the sender has read as a follower, in slots that the receiver leads. */
  readKeys: list(U32, MAX_READ_KEYS),
  /** Commands since the sender's last report. */
  opCount: U32,
  /** The mean number of throttled connections at the sender, in hundredths. */
  waiting: U32,
  /** How far the sender's mean balance of allowed commands is below its maximum, in milliseconds at the table's rate limit. */
  debtMs: U32,
});
export type QuotaMessage = ValueOf<typeof QUOTA_MESSAGE>;

export const quotaCodec = untilEnd(QUOTA_MESSAGE);
