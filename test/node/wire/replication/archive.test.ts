import * as fc from "fast-check";
import { type TableId, tableId } from "../../../../node/meta/ids.ts";
import {
  archiveCopyCodec,
  archiveEndingCodec,
  archiveEntriesCodec,
  archiveFetchCodec,
  archiveKeepCodec,
} from "../../../../node/wire/replication/archive.ts";
import { anyU16, anyU32, anyU64, describeCodec } from "../../../support/replication/codec-suite.ts";

const TABLE = { table: tableId(1), hashSeed: Buffer.from("0102030405060708", "hex") };
const TABLE_HEX = "00000001 0102030405060708";
const POSITION = { term: 4, index: 9, crc: 0xdeadbeef };
const POSITION_HEX = "0000000000000004 0000000000000009 deadbeef";
const anyBytes = (minLength: number) => fc.uint8Array({ minLength, maxLength: 8 }).map((bytes) => Buffer.from(bytes));
const anyTable = { table: anyU32 as fc.Arbitrary<TableId>, hashSeed: anyBytes(8) };
const anyPosition = fc.record({ term: anyU64, index: anyU64, crc: anyU32 });
const few = <T>(item: fc.Arbitrary<T>) => fc.array(item, { maxLength: 4 });

describeCodec({
  name: "archive fetch",
  codec: archiveFetchCodec,
  golden: {
    message: { ...TABLE, acceptsFollower: false, slots: [{ slot: 3, known: [POSITION] }] },
    hex: `${TABLE_HEX} 00 01 0003 01 ${POSITION_HEX}`,
  },
  arbitrary: fc.record({
    ...anyTable,
    acceptsFollower: fc.boolean(),
    slots: few(fc.record({ slot: anyU16, known: few(anyPosition) })),
  }),
});

describeCodec({
  name: "archive entries",
  codec: archiveEntriesCodec,
  golden: {
    message: { slots: [{ state: "all", from: POSITION, nowMs: 5, entries: [Buffer.from([0xab, 0xcd])] }] },
    hex: `01 03 ${POSITION_HEX} 0000000000000005 01 02abcd`,
  },
  arbitrary: fc.record({
    slots: few(
      fc.record({
        state: fc.constantFrom("refused", "unknown", "more", "all"),
        from: anyPosition,
        nowMs: anyU64,
        entries: few(anyBytes(0)),
      }),
    ),
  }),
});

describeCodec({
  name: "archive copy",
  codec: archiveCopyCodec,
  golden: { message: { ...TABLE, slot: 3, leastIndex: 9 }, hex: `${TABLE_HEX} 0003 0000000000000009` },
  arbitrary: fc.record({ ...anyTable, slot: anyU16, leastIndex: anyU64 }),
});

describeCodec({
  name: "archive keep",
  codec: archiveKeepCodec,
  golden: { message: { ...TABLE, slots: [{ slot: 3, fromIndex: 9 }] }, hex: `${TABLE_HEX} 01 0003 0000000000000009` },
  arbitrary: fc.record({ ...anyTable, slots: few(fc.record({ slot: anyU16, fromIndex: anyU64 })) }),
});

describeCodec({
  name: "archive ending",
  codec: archiveEndingCodec,
  golden: { message: { table: 7, isFinal: true }, hex: "00000007 01" },
  arbitrary: fc.record({ table: anyU32, isFinal: fc.boolean() }),
});
