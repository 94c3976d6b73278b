import * as fc from "fast-check";
import { expect, test } from "vitest";
import { LineSplitter, MAX_LINE_BYTES } from "../../../../operator/kube/core/line-splitter.ts";

test("LineSplitter yields the same lines at any chunk size, even if a character is split", async () => {
  const line = fc.string({ unit: "grapheme", minLength: 1 }).map((text) => JSON.stringify(text));
  await fc.assert(
    fc.property(fc.array(line), fc.integer({ min: 1, max: 7 }), (lines, step) => {
      const bytes = Buffer.from(lines.map((text) => `${text}\n`).join(""));
      const splitter = new LineSplitter();
      const found: string[] = [];
      for (let at = 0; at < bytes.length; at += step) found.push(...splitter.push(bytes.subarray(at, at + step)));
      expect(found).toEqual(lines);
    }),
  );
});

test("LineSplitter skips empty lines and buffers an incomplete line", () => {
  const splitter = new LineSplitter();
  expect(splitter.push(Buffer.from("\n\r\n{}\nrest"))).toEqual(["{}"]);
  expect(splitter.push(Buffer.from("\n"))).toEqual(["rest"]);
});

test("LineSplitter refuses a line longer than MAX_LINE_BYTES", () => {
  const splitter = new LineSplitter();
  const chunk = Buffer.alloc(MAX_LINE_BYTES / 4, 97);
  for (let i = 0; i < 4; i++) splitter.push(chunk);
  expect(() => splitter.push(chunk)).toThrow(/larger than/);
});
