import { expect, test } from "vitest";
import * as format from "../../../../node/engine/format/record-format.ts";

test("record headers are encoded as in the documented examples", () => {
  const out = Buffer.alloc(9);
  const plain = { type: format.RECORD_STRING, isTree: false, expireAtMs: 0 } as const;
  expect(format.writeRecordHeader(out, 0, plain)).toBe(1);
  expect(out[0]).toBe(1);
  expect(format.writeRecordHeader(out, 0, { ...plain, expireAtMs: 1_700_000_000_000 })).toBe(9);
  expect(out.toString("hex")).toBe("110000018bcfe56800");
});

test.each([0, 1_700_000_000_000])("a record header round-trips through encoding: expiry %d", (expireAtMs) => {
  const out = Buffer.alloc(20, 0xff);
  const end = format.writeRecordHeader(out, 3, { type: format.RECORD_ZSET, isTree: true, expireAtMs });
  expect(format.recordType(out, 3)).toBe(format.RECORD_ZSET);
  expect(format.isRecordTree(out, 3)).toBe(true);
  expect(format.hasRecordExpiry(out, 3)).toBe(expireAtMs !== 0);
  expect(format.recordExpireAtMs(out, 3)).toBe(expireAtMs);
  expect(format.recordPayloadStart(out, 3)).toBe(end);
});

test("a record counts as expired at and after its expiry time", () => {
  const out = Buffer.alloc(9);
  format.writeRecordHeader(out, 0, { type: format.RECORD_HASH, isTree: false, expireAtMs: 1000 });
  expect([999, 1000, 1001].map((nowMs) => format.isRecordExpired(out, 0, nowMs))).toEqual([false, true, true]);
  out[0] = format.RECORD_HASH;
  expect(format.isRecordExpired(out, 0, Number.MAX_SAFE_INTEGER)).toBe(false);
});

test.each([
  { expireAtMs: 0, lastFieldExpiryMs: 0, wanted: [500, 0, false] },
  { expireAtMs: 0, lastFieldExpiryMs: 900, wanted: [500, 900, true] },
  { expireAtMs: 700, lastFieldExpiryMs: 900, wanted: [500, 700, false] },
  { expireAtMs: 300, lastFieldExpiryMs: 0, wanted: [300, 300, false] },
  { expireAtMs: 2000, lastFieldExpiryMs: 900, wanted: [500, 900, true] },
])(
  "a hash needs cleanup at its first field expiry and expires at its last, unless the key expires earlier: %o",
  (times) => {
    const header = { type: format.RECORD_HASH, isTree: false, firstFieldExpiryMs: 500, ...times } as const;
    const out = Buffer.alloc(format.recordHeaderBytes(header));
    expect([format.writeRecordHeader(out, 0, header), format.recordPayloadStart(out, 0)]).toEqual([
      out.length,
      out.length,
    ]);
    expect([format.recordDueMs(out, 0), format.recordEndMs(out, 0), format.endsWithLastField(out, 0)]).toEqual(
      times.wanted,
    );
    expect(format.recordExpireAtMs(out, 0)).toBe(times.expireAtMs);
  },
);
