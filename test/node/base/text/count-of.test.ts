import { expect, test } from "vitest";
import { countOf } from "../../../../node/base/text/count-of.ts";

test.each<[Parameters<typeof countOf>, string]>([
  [[1, "slot"], "1 slot"],
  [[0, "slot"], "0 slots"],
  [[2, "log entry"], "2 log entries"],
  [[2, "key"], "2 keys"],
  [[1, "slot has", "slots have"], "1 slot has"],
  [[3, "slot has", "slots have"], "3 slots have"],
])("countOf(%j) is %j", (args, text) => {
  expect(countOf(...args)).toBe(text);
});
