import { expect, test } from "vitest";
import { listBrokenPromises } from "./step-table.ts";

const load = {
  operations: 60,
  errors: {},
  errorReplies: {},
  reconnects: 3,
  longestWaitMs: 40.6,
  longestWait: "until r:0:7 at noon",
  seconds: 2,
};
const calm = { name: "calm", seconds: 2, load, check: { checked: 60, faults: [] } };
const kill = {
  name: "kill",
  seconds: 2,
  load: { ...load, errorReplies: { "ERR outcome unknown: why": 2, "a|b": 1 } },
  check: { checked: 60, faults: ["2 lost", "1 doubled"] },
};

test("every error reply breaks a promise, and so does a lost or doubled write", () => {
  expect(listBrokenPromises(kill)).toEqual([
    "kill: 2 × ERR outcome unknown, 1 × a/b",
    "kill: 2 lost",
    "kill: 1 doubled",
  ]);
});

test("a pause breaks a promise only above the step's limit", () => {
  expect(listBrokenPromises({ ...calm, pauseLimitMs: 41 })).toEqual([]);
  expect(listBrokenPromises({ ...calm, pauseLimitMs: 40 })).toEqual([
    "calm: a write waited longer than 40 ms: until r:0:7 at noon",
  ]);
});
