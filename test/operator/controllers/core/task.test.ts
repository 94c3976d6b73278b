import { expect, test } from "vitest";
import {
  COMPLETE,
  chooseBlocker,
  fail,
  retriesOf,
  retry,
  waitFor,
} from "../../../../operator/controllers/core/task.ts";

test("a task's request for an immediate retry is ignored if the API server refused a request in the same reconcile", () => {
  const outcomes = [
    { task: "secrets", result: retry("Creating", "certificates", 0) },
    { task: "nodes", result: waitFor("WaitingForNodes", "none") },
    { task: "slots", result: retry("ReplicasBehind", "one", 1000) },
    { task: "etcd", result: COMPLETE },
  ] as const;
  expect(retriesOf(outcomes, undefined)).toEqual([0, 1000]);
  expect(retriesOf(outcomes, retry("Forbidden", "a quota", 10_000))).toEqual([1000, 10_000]);
  expect(retriesOf(outcomes, fail("InvalidSpec", "a name"))).toEqual([1000]);
});

test("chooseBlocker ranks an invalid spec first, an API error from applying objects second, and other task results last", () => {
  const [wrong, quota, none] = [
    fail("InvalidSpec", "a name"),
    retry("Forbidden", "a quota"),
    waitFor("Failed", "nodes"),
  ];
  const outcomesOf = (validity: typeof COMPLETE) =>
    [
      { task: "validate", result: validity },
      { task: "secrets", result: COMPLETE },
      { task: "nodes", result: none },
    ] as const;
  expect(chooseBlocker(outcomesOf(wrong), quota)).toBe(wrong);
  expect(chooseBlocker(outcomesOf(COMPLETE), quota)).toBe(quota);
  expect(chooseBlocker(outcomesOf(COMPLETE))).toBe(none);
  expect(chooseBlocker([{ task: "validate", result: COMPLETE }], quota)).toBe(quota);
  expect(chooseBlocker([{ task: "validate", result: COMPLETE }])).toBeUndefined();
});

test("a blocked StatefulSet leads the message, also before failing commands, and is quoted once", () => {
  const blocked = { task: "statefulsets", result: retry("PodsRefused", "blocked") } as const;
  const harm = { task: "clients", result: retry("SlotsWithoutLeader", "no leader") } as const;
  const nodes = { task: "nodes", result: waitFor("PodsRefused", "1 of 3: blocked") } as const;
  expect(chooseBlocker([blocked, nodes, harm])).toMatchObject({ reason: "PodsRefused", message: "blocked; no leader" });
  const invalid = { task: "validate", result: fail("InvalidSpec", "a name") } as const;
  expect(chooseBlocker([invalid, blocked])).toEqual(fail("InvalidSpec", "blocked; a name"));
});
