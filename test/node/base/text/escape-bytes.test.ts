import * as fc from "fast-check";
import { expect, test } from "vitest";
import { escapeBytes } from "../../../../node/base/text/escape-bytes.ts";

const NAMED: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", "\\": "\\" };

function readBack(text: string): Buffer {
  const parts = text.match(/\\x..|\\.|./gsu) ?? [];
  const bytesOf = (part: string) =>
    part.startsWith("\\x") ? Buffer.from(part.slice(2), "hex") : Buffer.from(NAMED[part.slice(1)] ?? part);
  return Buffer.concat(parts.map(bytesOf));
}

test.each([
  ["user:1 <b>", "user:1 <b>"],
  ["ключ 键 🔑", "ключ 键 🔑"],
  ["a\\x00\0\r\n\x1b[2J", "a\\\\x00\\x00\\r\\n\\x1b[2J"],
  ["\u202e\u009b\u00a0", "\\xe2\\x80\\xae\\xc2\\x9b\\xc2\\xa0"],
])("escapeBytes returns printable text for %j", (key, shown) => {
  expect(escapeBytes(Buffer.from(key))).toBe(shown);
});

test("escapeBytes is reversible for any bytes, and outputs no control characters", async () => {
  const piece = fc.oneof(
    fc.uint8Array({ maxLength: 6 }).map((bytes) => Buffer.from(bytes)),
    fc.oneof(fc.nat(0x3000), fc.nat(0x10ffff)).map((point) => Buffer.from(String.fromCodePoint(point))),
    fc.constantFrom("5c", "eda080", "e08080", "f4908080").map((hex) => Buffer.from(hex, "hex")),
  );
  await fc.assert(
    fc.property(fc.array(piece), (pieces) => {
      const bytes = Buffer.concat(pieces);
      expect(escapeBytes(bytes)).not.toMatch(/\p{C}/u);
      expect(readBack(escapeBytes(bytes))).toEqual(bytes);
    }),
  );
});
