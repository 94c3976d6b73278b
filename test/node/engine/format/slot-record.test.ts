import fc from "fast-check";
import { expect, test } from "vitest";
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

test("a slot record survives its encoding", () => {
  const bytes = encodeSlotRecord(record);
  expect(bytes.length).toBe(80);
  expect(bytes.toString("hex", 0, 24)).toBe("01000000fedcba9800000000000000020000000000000007");
  expect(bytes.toString("hex", 72)).toBe("000000000000000e");
  expect(decodeSlotRecord(bytes)).toEqual(record);
});

test("another version or length is refused", () => {
  const newer = encodeSlotRecord(record);
  newer[0] = 2;
  expect(() => decodeSlotRecord(newer)).toThrow(/version 2 .*newer version/);
  expect(() => decodeSlotRecord(Buffer.alloc(8, 1))).toThrow(/8 bytes/);
});

const databases = DatabaseMap.first({ keyCount: 5, expiringCount: 4 }).toRecord();

test("a map of databases makes it version 3, with and without term ends", () => {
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

test("a damaged record of version 3 is read or called corrupt", () => {
  fc.assert(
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
