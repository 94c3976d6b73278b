import * as fc from "fast-check";
import { expect, test } from "vitest";
import { approximationOfCopy, EMPTY_APPROXIMATION } from "../../../../node/engine/counts/approximation.ts";
import { DatabaseMap } from "../../../../node/engine/format/database-map.ts";
import { decodeSlotRecord, encodeSlotRecord, type SlotRecord } from "../../../../node/engine/format/slot-record.ts";

const record: SlotRecord = {
  replica: 2,
  generation: 7,
  applied: { index: 2 ** 40, term: 3, crc: 0xfedcba98 },
  nowMs: 1_700_000_000_000,
  keyCount: 11,
  nextTreeId: 12,
  sizeBytes: 13,
  expiringCount: 14,
};

test("a slot record round-trips through encoding", () => {
  const bytes = encodeSlotRecord(record);
  expect(bytes.length).toBe(80);
  expect(bytes.toString("hex", 0, 24)).toBe("01000000fedcba9800000000000000020000000000000007");
  expect(bytes.toString("hex", 72)).toBe("000000000000000e");
  expect(decodeSlotRecord(bytes)).toEqual(record);
});

test("a slot record whose version or length is invalid is rejected", () => {
  const newer = encodeSlotRecord(record);
  newer[0] = 2;
  expect(() => decodeSlotRecord(newer)).toThrow(/version 2 .*newer version/);
  expect(() => decodeSlotRecord(Buffer.alloc(8, 1))).toThrow(/8 bytes/);
});

const databases = DatabaseMap.first({ keyCount: 5, expiringCount: 4 }).toRecord();

test("a slot record with a database map is encoded as version 3, and round-trips", () => {
  const bytes = encodeSlotRecord({ ...record, databases });
  expect([bytes[0], bytes.length]).toEqual([3, 424]);
  expect(bytes.toString("hex", 80, 108)).toBe("00000011000000000000000000000005000000000000000400000001");
  for (const whole of [
    { ...record, databases },
    { ...record, databases, termEnds: [{ term: 1, index: 2 }] },
  ]) {
    expect(decodeSlotRecord(encodeSlotRecord(whole))).toEqual(whole);
  }
  bytes[107] = 0;
  expect(() => decodeSlotRecord(bytes)).toThrow(/two databases one key space/);
});

test("the record of an approximate slot is encoded as version 4, and round-trips", () => {
  const approximation = { ...EMPTY_APPROXIMATION, blindCount: 1, recordBytes: 2, correctionCount: 3, hasBodies: true };
  const bytes = encodeSlotRecord({ ...record, approximation });
  expect(bytes.toString("hex", 0, 2) + bytes.toString("hex", 80)).toBe(
    "0404" + "0000000000000001" + "0000000000000002" + "001fffffffffffff" + "00000003",
  );
  for (const whole of [
    { ...record, approximation },
    { ...record, approximation: approximationOfCopy(5), databases, termEnds: [{ term: 1, index: 2 }] },
  ]) {
    expect(decodeSlotRecord(encodeSlotRecord(whole))).toEqual(whole);
  }
});

test("decoding a damaged version 3 slot record throws no error other than StoreCorrupt", async () => {
  await fc.assert(
    fc.property(fc.nat(440), fc.nat(255), fc.nat(460), (at, byte, length) => {
      const bytes = Buffer.concat([encodeSlotRecord({ ...record, databases })], length < 230 ? 424 : length);
      bytes[at] = byte;
      try {
        decodeSlotRecord(bytes);
      } catch (error) {
        expect(error).toMatchObject({ code: "StoreCorrupt" });
      }
    }),
  );
});
