import { expect, it } from "vitest";
import { InlineHash } from "../../../../node/datatypes/collections/hash-inline.ts";
import { SHORT_INLINE_BYTES } from "../../../../node/engine/format/record-format.ts";

function append(hash: InlineHash, field: string, value: string): boolean {
  const f = Buffer.from(field);
  const v = Buffer.from(value);
  return hash.append(f, 0, f.length, v, 0, v.length);
}

function find(hash: InlineHash, field: string): string | undefined {
  const f = Buffer.from(field);
  return hash.find(f, 0, f.length) ? hash.buf.toString("latin1", hash.valueStart, hash.entryEnd) : undefined;
}

function payload(hash: InlineHash): string {
  return hash.buf.toString("hex", hash.finish(), hash.end);
}

it("an inline hash is encoded as in the format documentation's example", () => {
  const hash = new InlineHash();
  append(hash, "a", "1");
  append(hash, "bc", "");
  expect(payload(hash)).toBe("0201610131026263" + "00");
});

it("editing an inline hash never modifies the buffer that it was read from", () => {
  const given = Buffer.from("__020161013102626300__".replaceAll("_", "0"), "hex");
  const before = Buffer.from(given);
  const hash = new InlineHash();
  hash.attach(given, 1, given.length - 1);
  expect(find(hash, "a")).toBe("1");
  hash.replaceValue(Buffer.from("long value"), 0, 10);
  expect(find(hash, "bc")).toBe("");
  hash.remove();
  expect(find(hash, "a")).toBe("long value");
  expect(find(hash, "bc")).toBeUndefined();
  expect(payload(hash)).toBe(`0101610a${Buffer.from("long value").toString("hex")}`);
  expect(given).toEqual(before);
});

it("an inline hash can fill its size limit exactly, and refuses one more byte without changing", () => {
  const hash = new InlineHash();
  // The overhead is 5 bytes: 1 for the count, 1 for the field's length, 1 for the field, and 2 for the value's length.
  expect(append(hash, "f", "x".repeat(SHORT_INLINE_BYTES - 4))).toBe(false);
  expect(append(hash, "f", "x".repeat(SHORT_INLINE_BYTES - 5))).toBe(true);
  expect(hash.sizeBytes()).toBe(SHORT_INLINE_BYTES);
  expect(append(hash, "", "")).toBe(false);
  expect(find(hash, "f")?.length).toBe(SHORT_INLINE_BYTES - 5);
  expect(hash.replaceValue(Buffer.alloc(SHORT_INLINE_BYTES - 4), 0, SHORT_INLINE_BYTES - 4)).toBe(false);
  expect(find(hash, "f")).toMatch(/^x+$/);
});

it("an inline hash of 128 fields stores its count in two bytes", () => {
  const hash = new InlineHash();
  for (let i = 0; i < 128; i++) append(hash, String(i), "");
  expect(hash.count).toBe(128);
  expect(payload(hash).slice(0, 4)).toBe("8001");
  hash.attach(hash.buf, hash.finish(), hash.end);
  expect(hash.count).toBe(128);
  expect(find(hash, "127")).toBe("");
});
