/**
 * The bus topic `quota`, on which nodes exchange usage reports for tables with a quota (docs/formats/peer-wire.md).
 * A node sends an empty payload to get a reply, which confirms that its earlier reports have arrived.
 *
 * Example: slot 3 of table 1 has a verified size of 5 bytes, and all other fields are 0 or empty =
 * `00 00 00 01  00  01 00 03 00 00 00 00 00 00 00 05 01  00 00  00 00 00 00 00 00 00 00  00  00 00 00 00  00 00 00 00  00 00 00
 * 00`.
 */

import { BOOLEAN, flags, list, record, TABLE_ID, U16, U32, U64, untilEnd, type ValueOf } from "../layout.ts";

/** The most key hashes in the `readKeys` of one quota message. */
export const MAX_READ_KEYS = 4096;
const MAX_SLOTS = 16_384;

const QUOTA_MESSAGE = record({
  table: TABLE_ID,
  /** `wantsSizes`: the sender asks for the sizes of all slots that the receiver leads. */
  flags: flags(["wantsSizes", "canEvict"]),
  /** Slots that the sender leads, and whose size has changed. */
  sizes: list(record({ slot: U16, usedBytes: U64, isVerified: BOOLEAN }), MAX_SLOTS),
  /**
   * A score for the keys that the sender would evict next, or 0 if unknown. Higher means less worth keeping.
   * Nodes compare it to decide which of them evicts (node/quota/core/size-ledger.ts).
   */
  coldness: U16,
  /** The keys that the sender has evicted since it started. */
  evictedKeys: U64,
  /** Hashes of keys that the sender has read as a follower, in slots that the receiver leads. */
  readKeys: list(U32, MAX_READ_KEYS),
  /** Commands since the sender's last report. */
  opCount: U32,
  /** The mean number of throttled connections at the sender, in hundredths. */
  waiting: U32,
  /** How depleted the sender's token bucket for the table's rate limit is on average, as the milliseconds needed to refill it. */
  debtMs: U32,
});
export type QuotaMessage = ValueOf<typeof QUOTA_MESSAGE>;

export const quotaCodec = untilEnd(QUOTA_MESSAGE);
