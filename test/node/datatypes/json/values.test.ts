/** Tests the operations on compact JSON text from which the JSON commands are built. */

import { expect, test } from "vitest";
import { finishSteps } from "../../../../node/base/steps.ts";
import { ModuleReader } from "../../../../node/datatypes/dump/rdb-modules.ts";
import { RdbReader } from "../../../../node/datatypes/dump/rdb-reader.ts";
import { add, multiply, raise } from "../../../../node/datatypes/json/arithmetic.ts";
import { findElement, searchElements } from "../../../../node/datatypes/json/elements.ts";
import { checkDocumentPayload } from "../../../../node/datatypes/json/json-payload.ts";
import { mergePatch } from "../../../../node/datatypes/json/merge-patch.ts";
import { Meter } from "../../../../node/datatypes/json/paths/meter.ts";
import { splice } from "../../../../node/datatypes/json/splice.ts";
import { JsonFault } from "../../../../node/datatypes/json/text/fault.ts";
import { roundFloatArrays } from "../../../../node/datatypes/json/text/float-arrays.ts";
import { MemberNames } from "../../../../node/datatypes/json/text/member-names.ts";
import { toDocumentPayload } from "../../../../operator/redis/writer/documents.ts";

const bytes = (text: string) => Buffer.from(text);
const wholeOf = ({ length }: Buffer) => ({ start: 0, end: length });

test("JSON arithmetic keeps integers exact up to 64 bits, and gives a double if an operand is a double", () => {
  expect([add(2n ** 62n, 2n ** 62n - 1n), multiply(3n, 0.5), raise(-1n, 1001n)]).toEqual([2n ** 63n - 1n, 1.5, -1n]);
  for (const result of [add(2n ** 63n, 2n ** 63n), add(-(2n ** 63n), -1n), raise(2n, 1000n), multiply(1e308, 10n)])
    expect(result).toBeInstanceOf(JsonFault);
});

test("a JSON array element is found by its index, or by its value within an index range", () => {
  const text = bytes('[3.0,"3",[3],3,3]');
  const search = (value: string, fromIndex = 0, toIndex = 5) =>
    finishSteps(searchElements(text, wholeOf(text), { value: bytes(value), fromIndex, toIndex, meter: new Meter() }));
  expect(finishSteps(findElement(text, wholeOf(text), 2))).toEqual({ start: 9, end: 12 });
  expect([search("3"), search("3", 4), search("3", 0, 3), search("[3]")]).toEqual([3, 4, -1, 2]);
});

test.each([
  ['{"z":1,"a":{"b":2,"c":3}}', '{"a":{"b":null,"d":4},"y":[null]}', '{"z":1,"a":{"c":3,"d":4},"y":[null]}'],
  ["[1]", '{"a":{"b":null}}', '{"a":{}}'],
  ['{"a":1}', "7", "7"],
])("%s merged with %s is %s", (document, patch, merged) => {
  const text = bytes(document);
  const edits = finishSteps(mergePatch({ text, matches: [wholeOf(text)] }, bytes(patch), new MemberNames()));
  expect(edits instanceof JsonFault ? edits : finishSteps(splice(text, edits))?.toString()).toBe(merged);
});

test("roundFloatArrays rounds only all-numeric arrays that contain a float", () => {
  const text = bytes('{"[0.1]":[2049,0.5],"integers":[2049],"mixed":[2049.5,"a"]}');
  const rounded = finishSteps(roundFloatArrays(text, "FP16", 4));
  expect(`${rounded}`).toBe('{"[0.1]":[2048.0,0.5],"integers":[2049],"mixed":[2049.5,"a"]}');
});

test("a JSON document's DUMP payload is accepted only if it holds valid JSON", () => {
  const check = (text: string) => {
    const buf = toDocumentPayload(bytes(text));
    // A payload has a type byte in front, and a version and a checksum at its end.
    const reader = new RdbReader({ buf, start: 1, end: buf.length - 10 }, () => {});
    return finishSteps(checkDocumentPayload(new ModuleReader(reader)));
  };
  expect(check('{"a": 1}')).toBeTypeOf("function");
  expect(() => check('{"a": 1')).toThrow(/cannot be stored/);
});
