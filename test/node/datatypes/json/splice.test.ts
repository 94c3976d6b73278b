import { expect, test } from "vitest";
import { finishSteps } from "../../../../node/base/steps.ts";
import { MAX_DOCUMENT_BYTES } from "../../../../node/datatypes/json/limits.ts";
import {
  appendMember,
  type Edit,
  insertElements,
  removeChildren,
  replaceValue,
  splice,
} from "../../../../node/datatypes/json/splice.ts";

const bytes = (text: string) => Buffer.from(text);
const apply = (text: string, edits: readonly Edit[]) => finishSteps(splice(bytes(text), edits))?.toString();

test("splice applies edits in any order, and ignores duplicates and edits inside a replaced value", () => {
  const edits = [
    replaceValue({ start: 7, end: 8 }, bytes("true")),
    replaceValue({ start: 2, end: 3 }, bytes("9")),
    insertElements(2, bytes("8")),
    replaceValue({ start: 1, end: 6 }, bytes("null")),
    replaceValue({ start: 7, end: 8 }, bytes("true")),
    insertElements(1, bytes("0")),
    insertElements(1, bytes("0")),
  ];
  expect(apply("[[1,2],3]", edits)).toBe("[0,null,true]");
  expect(apply("[[1,2],3]", edits.toReversed())).toBe("[0,null,true]");
});

test("an appended JSON member gets a comma only if the object is not empty", () => {
  const add = (start: number, end: number) => appendMember({ start, end }, bytes('"b"'), bytes("1"));
  expect(apply('{"a":{}}', [add(0, 8), add(5, 7)])).toBe('{"a":{"b":1},"b":1}');
});

test("removing any subset of a JSON array's elements leaves correct commas", () => {
  const all = [0, 1, 2, 3, 4];
  const text = JSON.stringify(all);
  for (let chosen = 0; chosen < 32; chosen++) {
    const removed = all.filter((n) => (chosen >> n) & 1);
    const children = removed.map((n) => ({ memberStart: 2 * n + 1, start: 2 * n + 1, end: 2 * n + 2 }));
    const edits = finishSteps(removeChildren(bytes(text), children));
    expect(apply(text, edits)).toBe(JSON.stringify(all.filter((n) => !removed.includes(n))));
  }
});

test("splice builds a document of the maximum size in steps, and refuses a larger document before building it", () => {
  const value = Buffer.alloc(MAX_DOCUMENT_BYTES - 2, "1");
  expect([...splice(bytes("[0]"), [replaceValue({ start: 1, end: 2 }, value)])].length).toBeGreaterThan(60);
  expect(apply("[0] ", [replaceValue({ start: 1, end: 2 }, value)])).toBeUndefined();
  const edits = Array.from({ length: 1000 }, (_, n) => replaceValue({ start: 2 * n + 1, end: 2 * n + 2 }, value));
  expect(apply(JSON.stringify(edits.map(() => 0)), edits)).toBeUndefined();
});
