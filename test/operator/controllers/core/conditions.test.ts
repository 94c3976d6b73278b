/**
 * Tests which manager outages are not reported, and when the progress deadline expires.
 * cluster-status.test.ts and plan-table.test.ts cover the other conditions.
 */

import { expect, test } from "vitest";
import {
  deadlineLeftMs,
  isBriefOutage,
  type ProgressInput,
  progressConditions,
} from "../../../../operator/controllers/core/conditions.ts";
import { retry } from "../../../../operator/controllers/core/task.ts";
import { judgeRefusal } from "../../../../operator/controllers/table/core/plan-table.ts";
import { type Condition, withTransitionTimes } from "../../../../operator/kube/core/status-change.ts";

const brief = { kind: "Unavailable", isBrief: true };
const settling = { ...brief, code: "ManagerSettling" };
const down = retry("ManagerUnavailable", "no manager answered");

const progress = (over: {
  status?: "True" | "False";
  observedGeneration?: number;
  reason?: string;
  blocker?: ProgressInput["blocker"];
}) => ({
  before: [
    {
      type: "Ready",
      status: over.status ?? "True",
      reason: over.reason ?? "r",
      message: "m",
      observedGeneration: over.observedGeneration ?? 2,
    },
  ],
  generation: 2,
  blocker: "blocker" in over ? over.blocker : down,
  nowMs: 0,
  deadlineMs: 600_000,
  progressedMs: 0,
  done: { reason: "Ready", message: "" } as const,
});

test.each<[string, ProgressInput, { kind: string; isBrief?: boolean }, boolean]>([
  ["a ready resource, a brief outage", progress({}), brief, true],
  ["a ready resource, a long outage", progress({}), { kind: "Unavailable", isBrief: false }, false],
  ["no manager is ready", progress({}), { kind: "Unavailable" }, false],
  ["a manager leads and answers", progress({}), { kind: "Leads" }, false],
  ["a brief outage and another blocker", progress({ blocker: retry("WaitingForNodes", "2 of 3") }), brief, false],
  ["an edited resource, a brief outage", progress({ observedGeneration: 1 }), brief, false],
  ["an unready resource, a brief outage", progress({ status: "False" }), brief, false],
  ["a new resource, a brief outage", { ...progress({}), before: undefined }, brief, false],
  ["an unready resource, a newly elected manager", progress({ status: "False" }), settling, true],
  ["a newly elected manager and another blocker", progress({ blocker: retry("Failed", "") }), settling, true],
  ["an edited resource, a newly elected manager", progress({ observedGeneration: 1 }), settling, false],
  ["a new resource, a newly elected manager", { ...progress({}), before: undefined }, settling, false],
  ["a resuming cluster, a brief outage", progress({ reason: "Suspended" }), brief, false],
  ["a resuming cluster, a newly elected manager", progress({ reason: "Suspended" }), settling, false],
  ["repeated elections that outlast a brief outage", progress({}), { ...settling, isBrief: false }, false],
])(
  "isBriefOutage decides whether a resource keeps its old status while no manager answers: %s",
  (_, input, manager, expected) => {
    expect(isBriefOutage(input, manager)).toBe(expected);
  },
);

test("an object that was Stalled with the reason Conflict returns to Reconciling once the conflict is gone, without an edit", () => {
  const stalled = (reason: string) => {
    const condition = { status: "True" as const, reason, message: "", observedGeneration: 2 };
    const before = [{ ...condition, type: "Stalled", lastTransitionTime: "2026-01-01T00:00:00Z" }];
    return progressConditions({ ...progress({}), before }).map(({ type }) => type);
  };
  expect(stalled("Conflict")).toEqual(["Ready", "Reconciling"]);
  expect(stalled("WaitingForNodes")).toEqual(["Ready", "Stalled"]);
});

test("if a manager keeps answering NotSupported, the resource becomes Stalled at the progress deadline and stays Stalled", () => {
  const blocker = judgeRefusal({ code: "NotSupported", message: "a cluster has at most 1000 tables" }, undefined);
  let before: readonly Condition[] = [];
  const at = (seconds: number) => {
    const input = { ...progress({ blocker }), before, nowMs: seconds * 1000 };
    const conditions = progressConditions(input);
    before = withTransitionTimes({ conditions: before }, { conditions }, input.nowMs).conditions;
    return before.map(({ type }) => type);
  };
  expect([0, 590, 610, 620, 700].map(at).map(([, second]) => second)).toEqual([
    "Reconciling",
    "Reconciling",
    "Stalled",
    "Stalled",
    "Stalled",
  ]);
});

test("the progress deadline restarts when the spec is edited, but not on later reconciles of the same generation", () => {
  let before: readonly Condition[] = [];
  const at = (seconds: number, generation: number) => {
    const input = { ...progress({}), before, generation, nowMs: seconds * 1000 };
    const leftMs = deadlineLeftMs(input);
    before = withTransitionTimes(
      { conditions: before },
      { conditions: progressConditions(input) },
      input.nowMs,
    ).conditions;
    return [before.some(({ type }) => type === "Stalled"), leftMs === undefined ? undefined : leftMs / 1000];
  };
  expect(at(0, 1)).toEqual([false, undefined]);
  expect(at(590, 1)).toEqual([false, 11]);
  expect(at(595, 2)).toEqual([false, 601]);
  expect(at(610, 2)).toEqual([false, 586]);
  expect(at(1190, 2)).toEqual([false, 6]);
  expect(at(1196, 2)).toEqual([true, 1]);
  expect(at(1200, 2)).toEqual([true, undefined]);
  expect(at(1300, 3)).toEqual([false, undefined]);
  expect(at(1890, 3)).toEqual([false, 11]);
});
