import * as fc from "fast-check";
import { expect, test } from "vitest";
import * as codec from "../../../../node/engine/format/key-codec.ts";
import { keyspaceOf, saltOf } from "../../../../node/engine/format/keyspace-salt.ts";

const whole = (text: string) => {
  const buf = Buffer.from(text);
  return { buf, start: 0, end: buf.length };
};

test("a record key is encoded as in the documented example", () => {
  expect(codec.recordKey({ generation: 7, keyspace: 0 }, 0x9d3c01f2, whole("a")).toString("hex")).toBe(
    "0000000000000007019d3c01f261",
  );
});

test("each kind of database key parses back to its fields", () => {
  expect(codec.parseSlotKey(codec.slotKey(0xfffffffe, 16383))).toEqual({ table: 0xfffffffe, slot: 16383 });
  expect(codec.parseDroppedGenerationKey(codec.droppedGenerationKey(2 ** 40 + 5))).toBe(2 ** 40 + 5);
  expect(codec.parseDroppedTreeKey(codec.droppedTreeKey(9, 2 ** 47 + 3))).toBe(2 ** 47 + 3);
  const expiry = codec.expiryKey(3, { expireAtMs: 1_700_000_000_000, hash: 5 }, whole("key"));
  expect(codec.expiryKeyTime(expiry)).toBe(1_700_000_000_000);
  expect(expiry.toString("latin1", codec.EXPIRY_KEY_OFFSET)).toBe("key");
  const record = codec.recordKey({ generation: 3, keyspace: 0 }, 0xffffffff, whole("key"));
  expect(codec.recordKeyHash(record)).toBe(0xffffffff);
  expect(record.toString("latin1", codec.recordKeyOffset(record))).toBe("key");
});

const isWithin = (key: Buffer, range: { gte: Buffer; lt: Buffer }) =>
  Buffer.compare(key, range.gte) >= 0 && Buffer.compare(key, range.lt) < 0;

test("the range of a generation, a tree or a slot's records contains only its own keys", async () => {
  const hash = fc.nat(0xffffffff);
  await fc.assert(
    fc.property(
      fc.integer({ min: 1, max: 2 ** 50 }),
      hash,
      hash,
      fc.integer({ min: 1, max: 2 ** 47 }),
      (g, h, from, tree) => {
        const record = codec.recordKey({ generation: g, keyspace: 0 }, h, whole("k"));
        expect(isWithin(record, codec.recordRange({ generation: g, keyspace: 0 }, from))).toBe(h >= from);
        expect(isWithin(record, codec.generationRange(g))).toBe(true);
        expect(isWithin(record, codec.generationRange(g + 1))).toBe(false);
        expect(isWithin(codec.pageKey(g, tree, 0xffffffff), codec.treeRange(g, tree))).toBe(true);
        expect(isWithin(codec.pageKey(g, tree + 1, 0), codec.treeRange(g, tree))).toBe(false);
        expect(isWithin(codec.pageKey(g, tree, 1), codec.recordRange({ generation: g, keyspace: 0 }, 0))).toBe(false);
        const expiry = codec.expiryKey(g, { expireAtMs: h, hash: 0 }, whole(""));
        expect(isWithin(expiry, codec.expiryRange(g, 1))).toBe(true);
        expect(isWithin(codec.droppedTreeKey(g, tree), codec.droppedTreeRange(g, 1))).toBe(true);
      },
    ),
  );
  expect(isWithin(codec.slotKey(1, 2), codec.slotKeyRange())).toBe(true);
  expect(isWithin(codec.droppedGenerationKey(1), codec.droppedGenerationRange())).toBe(true);
  expect(isWithin(codec.countersKey(), codec.slotKeyRange())).toBe(false);
});

test("a record key and its salted hash in key space 1 match the documented example", () => {
  const key = codec.recordKey({ generation: 7, keyspace: 1 }, 0x9d3c01f2, whole("a"));
  expect(key.toString("hex")).toBe("000000000000000705000000019d3c01f261");
  expect((0x9d3c01f2 ^ saltOf(1)) >>> 0).toBe(0x030b7843);
});

test("a record key lies only in the range of its own key space", async () => {
  const u32 = fc.oneof(fc.constantFrom(0, 1, 2, 0xffffffff), fc.nat(0xffffffff));
  await fc.assert(
    fc.property(u32, u32, u32, (keyspace, other, hash) => {
      const key = codec.recordKey({ generation: 3, keyspace }, hash, whole("k"));
      expect([codec.recordKeyspace(key), codec.recordKeyHash(key)]).toEqual([keyspace, hash]);
      expect(key.toString("latin1", codec.recordKeyOffset(key))).toBe("k");
      expect(isWithin(key, codec.recordRange({ generation: 3, keyspace: other }, 0))).toBe(other === keyspace);
      expect(keyspaceOf(hash ^ saltOf(keyspace), hash)).toBe(keyspace);
    }),
  );
});
