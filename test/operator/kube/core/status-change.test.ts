import { describe, expect, test } from "vitest";
import { type Condition, isSameStatus, withTransitionTimes } from "../../../../operator/kube/core/status-change.ts";

const NOW_MS = Date.UTC(2026, 0, 2, 3, 4, 5, 678);
const ready = (over: Partial<Condition> = {}): Condition => ({
  type: "Ready",
  status: "True",
  reason: "Fine",
  message: "",
  ...over,
});

describe("transition times", () => {
  test("are kept if a condition changes its reason but not its status", () => {
    const before = { conditions: [ready({ lastTransitionTime: "2020-01-01T00:00:00Z" })] };
    const next = withTransitionTimes(before, { conditions: [ready({ reason: "Better" })] }, NOW_MS);
    expect(next.conditions).toEqual([ready({ reason: "Better", lastTransitionTime: "2020-01-01T00:00:00Z" })]);
  });

  test("are set to the current second for a new condition or a changed status", () => {
    const before = { conditions: [ready({ lastTransitionTime: "2020-01-01T00:00:00Z" })] };
    const next = withTransitionTimes(
      before,
      { conditions: [ready({ status: "False" }), ready({ type: "Available" })] },
      NOW_MS,
    );
    expect(next.conditions.map(({ type, lastTransitionTime }) => [type, lastTransitionTime])).toEqual([
      ["Available", "2026-01-02T03:04:05Z"],
      ["Ready", "2026-01-02T03:04:05Z"],
    ]);
  });

  test("are reset by a new generation for Reconciling, but not for other conditions", () => {
    const lastTransitionTime = "2020-01-01T00:00:00Z";
    const of = (type: string, observedGeneration: number) => ready({ type, observedGeneration });
    const timesOf = (generation: number) => {
      const before = ["Ready", "Reconciling", "Stalled"].map((type) => ({ ...of(type, 1), lastTransitionTime }));
      const after = ["Ready", "Reconciling", "Stalled"].map((type) => of(type, generation));
      const { conditions } = withTransitionTimes({ conditions: before }, { conditions: after }, NOW_MS);
      return conditions.map((condition) => condition.lastTransitionTime);
    };
    expect(timesOf(1)).toEqual([lastTransitionTime, lastTransitionTime, lastTransitionTime]);
    expect(timesOf(2)).toEqual([lastTransitionTime, "2026-01-02T03:04:05Z", lastTransitionTime]);
  });

  test("are not added to a status without conditions", () => {
    expect(withTransitionTimes(undefined, { replicas: 1 } as object, NOW_MS)).toEqual({ replicas: 1 });
  });
});

describe("isSameStatus", () => {
  test("ignores the order of conditions, and treats null as absent", () => {
    const a = {
      conditions: [ready(), ready({ type: "Available" })],
      epoch: null,
      zones: [{ name: "a", x: undefined }],
    };
    const b = { conditions: [ready({ type: "Available" }), ready()], zones: [{ name: "a" }] };
    expect(isSameStatus(a, b)).toBe(true);
    expect(isSameStatus(undefined, {})).toBe(true);
  });

  test("detects a missing field, an extra field and a changed value", () => {
    const status = { conditions: [ready()], nodes: { ready: 1 } };
    expect(isSameStatus(status, { conditions: [ready()] })).toBe(false);
    expect(isSameStatus({ conditions: [ready()] }, status)).toBe(false);
    expect(isSameStatus(status, { ...status, conditions: [ready({ message: "new" })] })).toBe(false);
    expect(isSameStatus(status, { ...status, conditions: [] })).toBe(false);
  });
});

test.each([
  ["request id 7f3a91c2e4", "request id 0b44d1e9aa", true],
  ["uid 123e4567-e89b-12d3-a456-426614174000", "uid deadbeef-cafe-4abc-8def-aaaaaaaaaaaa", true],
  ["at 10:11:12.5 from 10.0.0.1:51234", "at 10:11:13.75 from 10.0.0.1:40022", true],
  ["cannot evict demo-nodes-1", "cannot evict demo-nodes-2", false],
])(
  "error messages are compared without their request ids, times and ports (%j and %j, equal: %s)",
  (one, other, isSame) => {
    const failed = (message: string) => ({ conditions: [ready({ status: "False", reason: "Failed", message })] });
    expect(isSameStatus(failed(one), failed(other))).toBe(isSame);
  },
);
