import { expect, test } from "vitest";
import { ItemHash } from "../../../../node/datatypes/bloom/item-hash.ts";

test("an item's hash depends on every byte of the item, and on no other byte of the buffer", () => {
  const hash = new ItemHash();
  const hashOf = (buf: Buffer, length: number) => {
    hash.take(buf, 1, 1 + length);
    return hash.lanes.join();
  };
  for (let length = 0; length <= 35; length++) {
    const plain = hashOf(Buffer.alloc(40), length);
    for (let at = 0; at < 40; at++) {
      const changed = hashOf(Buffer.alloc(40).fill(0x80, at, at + 1), length);
      expect(changed !== plain).toBe(at >= 1 && at <= length);
    }
    expect(hashOf(Buffer.alloc(40), length + 1)).not.toBe(plain);
  }
});

test("the hash is MurmurHash3_x86_128", () => {
  const hash = new ItemHash();
  const hexOf = (text: string) => {
    hash.take(Buffer.from(text), 0, text.length);
    return Buffer.from(hash.lanes.buffer).toString("hex");
  };
  expect(hexOf("hello")).toBe("a044242bf7de91dbb631db9ab631db9a");
  expect(hexOf("The quick brown fox jumps over the lazy dog")).toBe("c383152f672ceeec6cf67b5d2c1de9e5");
});
