import * as fc from "fast-check";
import { DatabaseMap } from "../../../../node/engine/format/database-map.ts";
import {
  snapshotAbortCodec,
  snapshotAckCodec,
  snapshotBeginCodec,
  snapshotChunkCodec,
  snapshotEndCodec,
  snapshotOfferCodec,
  snapshotWantsCodec,
} from "../../../../node/wire/replication/snapshot.ts";
import { anyBytes, anyId128, anyU32, anyU64, describeCodec } from "../../../support/replication/codec-suite.ts";

const anyPosition = fc.record({ term: anyU64, index: anyU64, crc: anyU32 });

describeCodec({
  name: "snapshot begin",
  codec: snapshotBeginCodec,
  golden: {
    message: {
      term: 4,
      position: { term: 3, index: 11, crc: 0xdeadbeef },
      nowMs: 1,
      keyCount: 2,
      expiringCount: 4,
      sizeBytes: 3,
      cause: "diverged",
    },
    hex: "0000000000000004 0000000000000003 000000000000000b deadbeef 0000000000000001 0000000000000002 0000000000000004 0000000000000003 02",
  },
  arbitrary: fc.record({
    term: anyU64,
    position: anyPosition,
    nowMs: anyU64,
    keyCount: anyU64,
    expiringCount: anyU64,
    sizeBytes: anyU64,
    cause: fc.constantFrom("logGone", "diverged", "emptyFollower"),
  }),
});

const databases = DatabaseMap.first({ keyCount: 2, expiringCount: 1 }).toRecord();
const plainBegin = {
  term: 0,
  position: { term: 0, index: 0, crc: 0 },
  nowMs: 0,
  keyCount: 0,
  expiringCount: 0,
  sizeBytes: 0,
};
const hexOf = (value: number, sizeBytes: number) => value.toString(16).padStart(2 * sizeBytes, "0");

describeCodec({
  name: "snapshot begin with databases",
  codec: snapshotBeginCodec,
  golden: {
    message: { ...plainBegin, cause: "logGone", databases },
    hex: `${hexOf(0, 60)} 01 00 00000011 ${databases.states.map((_, i) => hexOf(i, 4) + hexOf(i ? 0 : 2, 8) + hexOf(i ? 0 : 1, 8)).join(" ")}`,
  },
  arbitrary: fc
    .array(fc.record({ term: anyU64, index: anyU64 }), { minLength: 1, maxLength: 3 })
    .map((termEnds) => ({ ...plainBegin, cause: "logGone" as const, termEnds, databases })),
});

describeCodec({
  name: "snapshot chunk",
  codec: snapshotChunkCodec,
  golden: {
    message: { number: 0, entries: [{ key: Buffer.from([1]), value: Buffer.from([255]) }] },
    hex: "00000000 01 0101 01ff",
  },
  arbitrary: fc.record({
    number: anyU32,
    entries: fc.array(fc.record({ key: anyBytes, value: anyBytes }), { maxLength: 5 }),
  }),
  normalize: ({ number, entries }) => ({
    number,
    count: entries.length,
    entries: Array.from(entries, ({ key, value }) => ({ key, value })),
  }),
});

describeCodec({
  name: "snapshot end",
  codec: snapshotEndCodec,
  golden: { message: { chunkCount: 1, entryCount: 2 }, hex: "00000001 0000000000000002" },
  arbitrary: fc.record({ chunkCount: anyU32, entryCount: anyU64 }),
});

describeCodec({
  name: "snapshot abort",
  codec: snapshotAbortCodec,
  golden: { message: { text: "no" }, hex: "02 6e6f" },
  arbitrary: fc.record({ text: fc.string({ unit: "grapheme" }) }),
});

describeCodec({
  name: "snapshot ack",
  codec: snapshotAckCodec,
  golden: { message: { chunkCount: 7 }, hex: "00000007" },
  arbitrary: fc.record({ chunkCount: anyU32 }),
});

describeCodec({
  name: "snapshot offer",
  codec: snapshotOfferCodec,
  golden: {
    message: { ranges: [{ lastKey: Buffer.of(7), digest: Buffer.alloc(16, 0xdd) }] },
    hex: `01 0107 ${"dd".repeat(16)}`,
  },
  arbitrary: fc.record({
    ranges: fc.array(fc.record({ lastKey: anyBytes, digest: anyId128.map((hex) => Buffer.from(hex, "hex")) })),
  }),
});

describeCodec({
  name: "snapshot wants",
  codec: snapshotWantsCodec,
  golden: { message: { hasMore: false, isWanted: [false, true] }, hex: "00 02 00 01" },
  arbitrary: fc.record({ hasMore: fc.boolean(), isWanted: fc.array(fc.boolean()) }),
});
