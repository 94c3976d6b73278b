/**
 * The messages for a WATCH on a slot that the acceptor leads (docs/formats/peer-wire.md): Watch, WatchReply and Unwatch.
 * From protocol 5 on, LaneWatch and WatchMade replace the first two, and a Forward can carry a watch's marks to a new leader.
 *
 * Example: watch `k` in slot 3 of table 1 = `00 00 00 01  00 03  01  01 6b`; the reply with watch id 7 = `01 00 00 00 07`.
 */

import { DATABASE_COUNT, type DatabaseKey } from "../../meta/tables/databases.ts";
import type { WatchMark } from "../../meta/watch-mark.ts";
import { BOOLEAN, joined, type Layout, list, record, U16, U32, U64, type ValueOf } from "../layout.ts";
import type { MessageCodec } from "../message-codec.ts";
import { protocolError } from "../protocol-error.ts";
import { POSITION } from "../replication/binlog-sync.ts";

/**
 * A non-empty list of keys. If any key is outside database 0, the list starts with a 0 before its count, and each key is preceded
 * by its database.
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

export const watchCodec = record({ table: U32, slot: U16, keys: KEYS });
export type Watch = ValueOf<typeof watchCodec>;

/** A Watch that is ordered with its client's forwarded commands. It can wait or be refused, just like them. */
export const laneWatchCodec = joined(record({ epoch: U64, lane: U32 }), watchCodec);
export type LaneWatch = ValueOf<typeof laneWatchCodec>;

export const unwatchCodec = record({ watchId: U32 });
export type Unwatch = ValueOf<typeof unwatchCodec>;

export interface WatchReply {
  /** Undefined: the watch was not made. */
  readonly watchId: number | undefined;
}

export const watchReplyCodec: MessageCodec<WatchReply> = {
  write(out, m) {
    BOOLEAN.write(out, m.watchId !== undefined);
    out.u32(m.watchId ?? 0);
  },
  read(input) {
    const isMade = BOOLEAN.read(input);
    const watchId = input.u32();
    return { watchId: isMade ? watchId : undefined };
  },
};

export interface WatchMade extends WatchReply {
  readonly mark?: WatchMark | undefined;
}

export const watchMadeCodec: MessageCodec<WatchMade> = {
  write(out, m) {
    watchReplyCodec.write(out, m);
    BOOLEAN.write(out, m.mark !== undefined);
    if (m.mark !== undefined) MARK.write(out, m.mark);
  },
  read: (input) => ({ ...watchReplyCodec.read(input), mark: BOOLEAN.read(input) ? MARK.read(input) : undefined }),
};

/** The marks of a watch, which a Forward carries if the acceptor does not hold that watch. */
export const WATCH_SINCE = record({
  /** The dialer's epoch at the first WATCH. */
  epoch: U64,
  /** The oldest first. */
  watched: list(record({ mark: MARK, keys: KEYS })),
});
export type WatchSince = ValueOf<typeof WATCH_SINCE>;
