import * as fc from "fast-check";
import { expect, test } from "vitest";
import { ByteReader } from "../../../../node/base/bytes/byte-reader.ts";
import { ByteWriter } from "../../../../node/base/bytes/byte-writer.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { protocolError } from "../../../../node/wire/protocol-error.ts";
import { warmAnswerCodec, warmRecordsCodec, writeWarmRecord } from "../../../../node/wire/replication/warming.ts";
import {
  anyBytes,
  anyU16,
  anyU32,
  anyU64,
  describeCodec,
  encodeMessage,
} from "../../../support/replication/codec-suite.ts";

const rangeOf = (buf: Buffer) => ({ buf, start: 0, end: buf.length });

function pack(records: readonly { database: number; isUsed: boolean; key: Buffer; value: Buffer }[]): Buffer {
  const out = new ByteWriter();
  for (const record of records)
    writeWarmRecord(out, record, { key: rangeOf(record.key), value: rangeOf(record.value) });
  return Buffer.from(out.written());
}

const RECORD = { database: 0, isUsed: true, key: Buffer.from("k"), value: Buffer.from("\x01hi") };
const SLOT = { table: tableId(1), slot: 3, position: { term: 2, index: 9, crc: 7 } };
const anyRecord = fc.record({
  database: fc.nat(15),
  isUsed: fc.boolean(),
  key: anyBytes,
  value: anyBytes.filter(({ length }) => length > 0),
});
const anySlot = fc.record({
  table: anyU32.map((id) => id as typeof SLOT.table),
  slot: anyU16,
  position: fc.record({ term: anyU64, index: anyU64, crc: anyU32 }),
  records: fc.array(anyRecord, { maxLength: 3 }).map(pack),
});

describeCodec({
  name: "warm records",
  codec: warmRecordsCodec,
  golden: {
    message: { order: 5, slots: [{ ...SLOT, records: pack([RECORD]) }] },
    hex: "00000005 01 00000001 0003 0000000000000002 0000000000000009 00000007 07 80 016b 03016869",
  },
  arbitrary: fc.record({ order: anyU32, slots: fc.array(anySlot, { maxLength: 3 }) }),
});

describeCodec({
  name: "warm answer",
  codec: warmAnswerCodec,
  golden: { message: { verdicts: ["taken", "late"], end: "noRoom", windowBytes: 256 }, hex: "02 00 01 01 00 00000100" },
  arbitrary: fc.record({
    verdicts: fc.array(fc.constantFrom("taken", "late", "unwanted"), { maxLength: 5 }),
    end: fc.constantFrom(undefined, "noRoom", "mismatch", "refused"),
    windowBytes: anyU32,
  }),
});

test.each([
  [{ database: 16 }, "database 16"],
  [{ key: Buffer.alloc(65_536) }, "too long a key"],
  [{ value: Buffer.alloc(0) }, "without a value"],
])("a record that no cache could hold is a protocol error (%#)", (change, problem) => {
  const slots = [{ ...SLOT, records: pack([{ ...RECORD, ...change }]) }];
  const input = new ByteReader(protocolError, encodeMessage(warmRecordsCodec, { order: 1, slots }));
  expect(() => warmRecordsCodec.read(input)).toThrow(problem);
});
