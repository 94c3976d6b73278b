import { expect, test } from "vitest";
import { checkNone, checkThat, describeVerdict, isComplete, notMade } from "../../../../node/meta/safety/verdict.ts";

test.each([
  [checkNone([]), true, []],
  [checkNone(["a", "b"]), false, ["not copied: a", "not copied: b"]],
  [checkThat(false), false, []],
  [notMade("a"), false, ["not checked: a"]],
])("a verdict's result and text reflect its checks: %o", (check, isPassed, lines) => {
  const verdict = { first: checkThat(true), second: check };
  expect([isComplete(verdict), describeVerdict(verdict)]).toEqual([isPassed, lines]);
});
