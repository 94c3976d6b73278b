import { expect, test } from "vitest";
import { Prng } from "../../../../../node/base/prng.ts";
import { finishSteps, PAUSE_BYTES } from "../../../../../node/base/steps.ts";
import { MAX_DOCUMENT_BYTES } from "../../../../../node/datatypes/json/limits.ts";
import { type CompactJson, compactJson } from "../../../../../node/datatypes/json/text/compact.ts";
import { TOO_DEEP, TOO_LARGE } from "../../../../../node/datatypes/json/text/fault.ts";
import { formatNumber, readNumber } from "../../../../../node/datatypes/json/text/numbers.ts";
import { Printer } from "../../../../../node/datatypes/json/text/printer.ts";
import { decodeString, quoteString } from "../../../../../node/datatypes/json/text/strings.ts";
import { compactByModel, compactByProduct, randomJsonText } from "../../../../support/json/text-model.ts";
import { budget, seedOr } from "../../../../support/random-budget.ts";

const begin = (text: string) => compactJson(Buffer.from(text), 0, Buffer.byteLength(text));
const compact = (text: string) => finishSteps(begin(text));

test("compacting random JSON agrees with a reference model, wherever it pauses", () => {
  const seed = seedOr(1);
  const random = new Prng(seed);
  for (let round = 0; round < budget(900); round++) {
    const value = randomJsonText(random, { isTidy: round % 2 === 0, levels: 3 });
    const filler = "x".repeat(PAUSE_BYTES - 12 - random.nextBelow(Math.min(value.length, 2000)));
    const bytes = Buffer.from(round % 3 === 0 ? `{"f":"${filler}","v":${value}}` : value);
    const wanted = compactByModel(bytes);
    expect(wanted).toBeDefined();
    expect(compactByProduct(bytes), `seed ${seed}: ${value}`).toEqual(wanted);
  }
});

test("JSON that is already compact is returned unchanged, without a copy", () => {
  const input = Buffer.from('{"2":1.0,"1":[1E+2,-0,18446744073709551617],"é":"\\n\\u001f"}');
  const { text, depth } = finishSteps(compactJson(input, 0, input.length)) as CompactJson;
  expect([text.buffer === input.buffer, text.byteOffset, text.length]).toEqual([true, input.byteOffset, input.length]);
  expect(depth).toBe(2);
});

test("duplicate member names are found in a large object, even if other documents are compacted during the pauses", () => {
  const names = Array.from({ length: 20_000 }, (_, i) => `${i % 500 === 0 ? "n".repeat(2100) : ""}${i % 18_000}`);
  const text = `{${names.map((name, i) => `"${name}":${i}`).join(",")} }`;
  const steps = begin(text);
  let pauseCount = 0;
  let next = steps.next();
  for (; !next.done; next = steps.next(), pauseCount++) compact('{"a":{"1":1, "1":2}}');
  expect(`${(next.value as CompactJson).text}` === compactByModel(Buffer.from(text))?.text).toBe(true);
  expect(pauseCount).toBeGreaterThan(text.length / PAUSE_BYTES);
});

test("JSON exactly at the depth and size limits is accepted, and JSON beyond them is refused at once", () => {
  expect(compact(`${"[".repeat(127)}{}${"]".repeat(127)}`)).toMatchObject({ depth: 128 });
  expect(begin("[".repeat(129).padEnd(1_000_000, "[")).next()).toEqual({ done: true, value: TOO_DEEP });
  const large = Buffer.alloc(MAX_DOCUMENT_BYTES + 1, "x")
    .fill('"', 0, 1)
    .fill('"', MAX_DOCUMENT_BYTES - 1);
  expect(compactJson(large, 0, large.length).next()).toEqual({ done: true, value: TOO_LARGE });
  expect((finishSteps(compactJson(large, 0, MAX_DOCUMENT_BYTES)) as CompactJson).depth).toBe(0);
  expect(compact("0.".padEnd(4096, "1"))).toMatchObject({ depth: 0 });
});

test.each([
  ["", "expected value at offset 0"],
  ["[1,]", "expected value at offset 3"],
  ["[1 2]", "expected ',' or ']' at offset 3"],
  ["{a:1}", "expected a member name in double quotes at offset 1"],
  ['{"a"}', "expected ':' at offset 4"],
  ["01", "expected no more text at offset 1"],
  ["1.e1", "expected a digit at offset 2"],
  ['"a', "expected a closing quote at offset 2"],
  ['"\\ud800x"', "expected a complete surrogate pair at offset 1"],
  ["[1.8e308]", "number out of range at offset 1"],
  ["9".repeat(309), "number out of range at offset 0"],
  ["0.".padEnd(4097, "1"), "number longer than 4096 bytes at offset 0"],
])("a JSON syntax error states the problem and its offset (%#)", (text, message) => {
  expect(compact(text)).toEqual({ message: `${message} of the JSON text` });
});

test.each([
  ["-9223372036854775808", "-9223372036854775808"],
  ["9007199254740993", "9007199254740993"],
  ["9223372036854775808", "9.223372036854776e18"],
  ["-12", "-12"],
  ["-0", "-0.0"],
  ["30e-1", "3.0"],
  ["1E+15", "1000000000000000.0"],
  ["1e16", "1e16"],
  ["10e99", "1e100"],
  ["1e-5", "0.00001"],
  ["-0.0000015", "-1.5e-6"],
])("the number %s is printed as %s", (text, printed) => {
  expect(formatNumber(readNumber(Buffer.from(text), 0, text.length))).toBe(printed);
});

test("strings are quoted as JSON.stringify does it, and decoded again", () => {
  const text = `${String.fromCharCode(...Array(256).keys())}😀`.repeat(60);
  const quoted = quoteString(Buffer.from(text));
  expect(`${quoted}`).toBe(JSON.stringify(text));
  expect(`${finishSteps(decodeString(quoted, 0, quoted.length))}`).toBe(text);
});

test("JSON that is pretty-printed in chunks has the same layout as JSON.stringify gives", () => {
  const random = new Prng(seedOr(1));
  const layout = { indent: Buffer.from("\t"), newline: Buffer.from("\n"), space: Buffer.from(" ") };
  for (let round = 0; round < budget(200); round++) {
    const value: unknown = JSON.parse(randomJsonText(random, { isTidy: true, levels: 3 }));
    const text = Buffer.from(JSON.stringify(value));
    const pieces: Buffer[] = [];
    const printer = new Printer(layout, { raw: (buf, start, end) => pieces.push(buf.subarray(start, end)) });
    for (let at = 0; at < text.length;) at = printer.print(text, at, Math.min(text.length, at + 1 + (round % 9)));
    expect(`${Buffer.concat(pieces)}`).toBe(JSON.stringify(value, undefined, "\t"));
  }
});
