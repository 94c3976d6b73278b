/**
 * The messages with which a node forwards a WATCH to a slot's leader: LaneWatch, WatchMade and Unwatch (docs/formats/peer-wire.md).
 * WatchMade returns the watch's id and the log position (the mark), from which a later leader can check the watch.
 *
 * Example: watch `k` in slot 3 of table 1, at epoch 9 in lane 2 = `00 00 00 00 00 00 00 09  00 00 00 02  00 00 00 01  00 03  01  01 6b`.
 * The reply with watch id 7 and no mark = `01 00 00 00 07  00`.
 */

import { DATABASE_COUNT, type DatabaseKey } from "../../meta/tables/databases.ts";
import type { WatchMark } from "../../meta/watch-mark.ts";
import { BOOLEAN, type Layout, list, optional, record, U16, U32, U64, type ValueOf } from "../layout.ts";
import type { MessageCodec } from "../message-codec.ts";
import { protocolError } from "../protocol-error.ts";
import { POSITION } from "../replication/binlog-sync.ts";

/**
 * Encodes a non-empty list of watched keys:
 *
 *   count:varint  key:bytes × count                    if all keys are in database 0
 *   00  count:varint  (database:u8 key:bytes) × count  otherwise
 */
const KEYS: Layout<readonly DatabaseKey[]> = {
  leastBytes: 2,
  write(out, keys) {
    const hasDatabases = keys.some(({ database }) => database !== 0);
    if (hasDatabases) out.varint(0);
    out.varint(keys.length);
    for (const { database, key } of keys) {
      if (hasDatabases) out.u8(database);
      out.bytes(key, 0, key.length);
    }
  },
  read(input) {
    const first = input.count(1);
    const length = first || input.count(2);
    if (length === 0) throw protocolError("a watch without keys");
    return Array.from({ length }, () => {
      const database = first === 0 ? input.u8() : 0;
      if (database >= DATABASE_COUNT) throw protocolError(`a watch in the database ${database}`);
      return { database, key: input.bytes() };
    });
  },
};

const MARK: Layout<WatchMark> = record({ position: POSITION, lastExpiredMs: U64, nextExpiryMs: U64 });
const OPTIONAL_MARK = optional(MARK);

/**
 * A WATCH that travels in its client's lane, and so stays in order with the client's forwarded commands.
 * Like those commands, it can be delayed or refused.
 */
export const laneWatchCodec = record({ epoch: U64, lane: U32, table: U32, slot: U16, keys: KEYS });
export type LaneWatch = ValueOf<typeof laneWatchCodec>;

export const unwatchCodec = record({ watchId: U32 });
export type Unwatch = ValueOf<typeof unwatchCodec>;

export interface WatchMade {
  /** The id of the new watch, or undefined if no watch was created. */
  readonly watchId: number | undefined;
  readonly mark?: WatchMark | undefined;
}

export const watchMadeCodec: MessageCodec<WatchMade> = {
  write(out, m) {
    BOOLEAN.write(out, m.watchId !== undefined);
    out.u32(m.watchId ?? 0);
    OPTIONAL_MARK.write(out, m.mark);
  },
  read(input) {
    const isMade = BOOLEAN.read(input);
    const watchId = input.u32();
    return { watchId: isMade ? watchId : undefined, mark: OPTIONAL_MARK.read(input) };
  },
};

/**
 * Describes a client's watch by its keys and the log positions at which they were watched.
 * A forwarded EXEC carries this if the receiving leader does not hold the watch itself.
 */
export const WATCH_SINCE = record({
  /** The topology epoch on the client's node when the client sent its first WATCH. */
  epoch: U64,
  /** The keys of each WATCH command with its mark (the log position at that time), oldest first. */
  watched: list(record({ mark: MARK, keys: KEYS })),
});
export type WatchSince = ValueOf<typeof WATCH_SINCE>;
