import * as fc from "fast-check";
import { laneWatchCodec, unwatchCodec, watchMadeCodec } from "../../../../node/wire/forwarding/watch.ts";
import {
  anyU16,
  anyU32,
  anyU64,
  anyWatchedKeys,
  anyWatchMark,
  describeCodec,
} from "../../../support/replication/codec-suite.ts";

describeCodec({
  name: "unwatch",
  codec: unwatchCodec,
  golden: { message: { watchId: 7 }, hex: "00000007" },
  arbitrary: fc.record({ watchId: anyU32 }),
});

describeCodec({
  name: "lane watch",
  codec: laneWatchCodec,
  golden: {
    message: { epoch: 9, lane: 2, table: 1, slot: 3, keys: [{ database: 0, key: Buffer.from("k") }] },
    hex: "0000000000000009 00000002 00000001 0003 01 016b",
  },
  arbitrary: fc.record({
    epoch: anyU64,
    lane: anyU32,
    table: anyU32,
    slot: anyU16,
    keys: anyWatchedKeys,
  }),
});

describeCodec({
  name: "watch made",
  codec: watchMadeCodec,
  golden: {
    message: { watchId: 7, mark: { position: { term: 1, index: 2, crc: 3 }, lastExpiredMs: 4, nextExpiryMs: 5 } },
    hex: "01 00000007 01 0000000000000001 0000000000000002 00000003 0000000000000004 0000000000000005",
  },
  arbitrary: fc.record({
    watchId: fc.option(anyU32, { nil: undefined }),
    mark: fc.option(anyWatchMark, { nil: undefined }),
  }),
});
