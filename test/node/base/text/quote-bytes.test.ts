import { expect, test } from "vitest";
import { quoteBytes } from "../../../../node/base/text/quote-bytes.ts";

test("quoteBytes escapes quotes, backslashes and unprintable bytes", () => {
  expect(quoteBytes('a "b"\\\n\x07\x00\xff')).toBe(String.raw`"a \"b\"\\\n\a\x00\xff"`);
});
