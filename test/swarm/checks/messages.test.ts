import { expect, test } from "vitest";
import type { SwarmOperation } from "./episode.ts";
import { findMessageProblems, type Subscription } from "./messages.ts";
import { UNDISTURBED } from "./promises.ts";

const WRITE = {
  kind: "write",
  table: "one",
  key: "k",
  node: "0",
  mayReadStale: false,
  sentMs: 10,
  endedMs: 11,
} as const;
const OPERATIONS: SwarmOperation[] = [
  { ...WRITE, value: 2, outcome: "done" },
  { ...WRITE, value: 3, outcome: "refused" },
  { ...WRITE, value: 4, outcome: "unknown" },
];

test.each<[string, Partial<Subscription>, string[], string | undefined]>([
  ["a late message of the previous step, and those of this one", { values: [1, 2, 4] }, [], undefined],
  ["a doubled message", { values: [2, 2] }, [], "twice"],
  ["a message that nobody sent", { values: [2, 9] }, [], "nobody sent"],
  ["the message of a refused write", { values: [2, 3] }, [], "refused"],
  ["a lost message", {}, ["manager-0"], "never"],
  ["a message that is lost with a node", {}, ["node-2"], undefined],
  ["a message before the subscription", { sinceMs: 20 }, [], undefined],
])("judges %s", (_, change, hit, problem) => {
  const subscription = { table: "one", key: "k", node: 1, sinceMs: 0, isOpen: true, values: [], ...change };
  const problems = findMessageProblems([subscription], {
    operations: OPERATIONS,
    hit,
    outages: [],
    starvedMs: Number.POSITIVE_INFINITY,
    writtenMs: new Map([1, 2, 3, 4].map((value) => [value, 0])),
    promises: new Map([["one", UNDISTURBED]]),
  });
  expect(problems).toEqual(problem ? [expect.stringContaining(problem)] : []);
});
