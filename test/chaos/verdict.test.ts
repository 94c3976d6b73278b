import { expect, test } from "vitest";
import { FAULTS } from "./faults.ts";
import type { Operation } from "./history.ts";
import { type Findings, findViolations } from "./verdict.ts";

const operation: Operation = { kind: "write", node: "n", key: "k", outcome: "done", value: 7, sentMs: 0, endedMs: 1 };
const episode = { fault: FAULTS.cut, hit: ["n"], operations: [operation] };
const ALLOWED: Findings = {
  episodes: [episode],
  anomalies: [{ kind: "lost", operation }],
  guardedKeys: [],
  setAside: new Set([7]),
};

test("an ordinary table may lose what a failed node has set aside", () => {
  expect(findViolations(ALLOWED)).toEqual([]);
});

test.each<[string, Partial<Findings>]>([
  ["lost and in no lost-writes file", { setAside: new Set() }],
  ["lost though it waited for followers", { guardedKeys: ["k"] }],
  ["lost though no node failed", { episodes: [{ ...episode, fault: FAULTS.stop }] }],
  ["stale", { anomalies: [{ kind: "stale", operation }] }],
])("a write that is %s fails the run", (why, change) => {
  expect(findViolations({ ...ALLOWED, ...change })).toEqual([expect.stringContaining(why)]);
});
