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
  /** How cold the sender's next victims are: see node/quota/core/size-ledger.ts. 0 where it does not know. */
  coldness: U16,
  /** Since the sender's start. */
  evictedKeys: U64,
  /** Hashes of keys that the sender has read as a follower, in slots that the receiver leads. */
  readKeys: list(U32, MAX_READ_KEYS),
  /** Commands since the sender's last report. */
  opCount: U32,
  /** The mean number of its throttled connections, in hundredths. */
  waiting: U32,
  /** How far its mean balance of commands is below the maximum, in milliseconds of the limit. */
  debtMs: U32,
});
export type QuotaMessage = ValueOf<typeof QUOTA_MESSAGE>;

export const quotaCodec = untilEnd(QUOTA_MESSAGE);
