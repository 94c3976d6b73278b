import * as fc from "fast-check";
import { expect, test } from "vitest";
import { MAX_JSON_DEPTH, parseJsonBody } from "../../../../operator/manager/api/json-body.ts";

const nested = (depth: number, open = "[", close = "]"): Buffer =>
  Buffer.from(`${open.repeat(depth)}${close.repeat(depth)}`);

test("a JSON body may be nested at most MAX_JSON_DEPTH deep", () => {
  expect(parseJsonBody(nested(MAX_JSON_DEPTH)).ok).toBe(true);
  const refusal = { ok: false, message: `the body's JSON is nested more than ${MAX_JSON_DEPTH} deep` };
  for (const depth of [MAX_JSON_DEPTH + 1, 2_000_000]) expect(parseJsonBody(nested(depth))).toEqual(refusal);
  expect(parseJsonBody(nested(MAX_JSON_DEPTH + 1, '{"a":', "}"))).toEqual(refusal);
});

test("JSON within the depth limit is parsed unchanged, even with brackets in its strings", async () => {
  const brackets = fc.string({ unit: fc.constantFrom("[", "{", '"', "\\", "]", "é", "a"), maxLength: 60 });
  const value = fc.jsonValue({ maxDepth: MAX_JSON_DEPTH - 2, stringUnit: "binary" });
  await fc.assert(
    fc.property(fc.array(fc.tuple(brackets, value), { maxLength: 4 }), (original) => {
      const text = JSON.stringify(original);
      expect(parseJsonBody(Buffer.from(text))).toEqual({ ok: true, value: JSON.parse(text) });
    }),
  );
});

test("a body that is not JSON or not UTF-8 is refused with a message", () => {
  for (const body of [Buffer.from("{"), Buffer.alloc(0), Buffer.from([0x22, 0xff, 0x22])]) {
    expect(parseJsonBody(body)).toEqual({ ok: false, message: expect.stringMatching(/^the body is not JSON: /) });
  }
});
