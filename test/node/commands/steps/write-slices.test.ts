import { expect, test } from "vitest";
import { sliceWrite } from "../../../../node/commands/steps/write-slices.ts";
import { callOf, elements, type Parts } from "../../../support/storage/test-run.ts";

const LARGE = "v".repeat(600_000);
const MANY = elements(2100, (i) => [i]);

test.each<[string, boolean, Parts]>([
  ["many elements", true, ["RPUSH", "k", ...MANY]],
  ["a few large elements", true, ["RPUSH", "k", LARGE, LARGE]],
  ["a large string", true, ["SETEX", "k", 1, LARGE]],
  ["a thousand small elements", false, ["RPUSH", "k", ...MANY.slice(0, 1000)]],
  ["one large element", false, ["HSET", "k", "field", LARGE]],
  ["a field without a value", false, ["HSET", "k", ...MANY, "field"]],
  ["ZADD INCR, which takes one element only", false, ["ZADD", "k", "INCR", 1, LARGE, 2, LARGE]],
  ["many keys", false, ["MSET", ...MANY]],
])("only a large write of several elements is split into slices: %s (split: %s)", (_, isCut, parts) => {
  const { command, argv } = callOf(parts);
  expect(sliceWrite(command, argv) !== undefined).toBe(isCut);
});
