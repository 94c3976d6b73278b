import { expect, test } from "vitest";
import { ApiError } from "../../../operator/kube/api-error.ts";
import type { ApiRequest, Transport } from "../../../operator/kube/transport.ts";
import { findStatusFaults, StatusJudge } from "./status-judge.ts";

const condition = (type: string, status: string) => ({ type, status, reason: "X", observedGeneration: 1 });
const ready = condition("Ready", "True");
const unknown = condition("Ready", "Unknown");
const failed = condition("Ready", "False");
const reconciling = condition("Reconciling", "True");
const stalled = condition("Stalled", "True");
const statusWith = (...conditions: readonly ReturnType<typeof condition>[]) => ({ observedGeneration: 1, conditions });

test.each([[statusWith(unknown, reconciling)], [statusWith(failed, stalled)]])(
  "findStatusFaults accepts a valid first status",
  (status) => {
    expect(findStatusFaults(status, true)).toEqual([]);
  },
);

test.each([
  [statusWith(ready)],
  [statusWith(ready, condition("Available", "False"))],
  [statusWith(failed, reconciling)],
])("findStatusFaults accepts a valid later status", (status) => {
  expect(findStatusFaults(status, false)).toEqual([]);
});

test.each([
  ["both Reconciling and Stalled", statusWith(failed, reconciling, stalled), "Reconciling and Stalled are both there"],
  ["Ready=True with Reconciling", statusWith(ready, reconciling), "Ready is True beside Reconciling"],
  ["Ready=True with Stalled", statusWith(ready, stalled), "Ready is True beside Stalled"],
  ["Ready=False without Reconciling or Stalled", statusWith(failed), "Ready is False, and nothing says what comes"],
  ["no Ready condition", statusWith(reconciling), "Ready is missing"],
  ["Stalled=False", statusWith(failed, reconciling, condition("Stalled", "False")), "Stalled is there and False"],
  ["no observedGeneration", { conditions: [ready] }, "it has no observedGeneration"],
  [
    "a Ready condition without observedGeneration",
    statusWith({ ...ready, observedGeneration: undefined as never }),
    "Ready has no observedGeneration",
  ],
])("findStatusFaults reports an invalid status: %s", (_, status, fault) => {
  expect(findStatusFaults(status, false)).toContain(fault);
});

test("findStatusFaults rejects an object's first status if it has Ready=True, or has Ready=False together with Reconciling", () => {
  expect(findStatusFaults(statusWith(ready), true)).toEqual(["the first status has Ready=True (X)"]);
  expect(findStatusFaults(statusWith(failed, reconciling), true)).toEqual(["the first status has Ready=False (X)"]);
});

test("StatusJudge treats an unanswered status write as applied, and a rejected one as not applied", async () => {
  const judge = new StatusJudge();
  const answers: (() => { status: number; body: string })[] = [];
  const answer = { status: 200, body: "{}" };
  const wrapped = judge.wrap({ send: async () => (answers.shift() ?? (() => answer))() } as unknown as Transport);
  const send = (uid: string, status: object) => {
    const path = "/apis/pika.io/v1alpha1/namespaces/n/pikaclusters/demo/status?force=true";
    const body = JSON.stringify({ metadata: { name: "demo", uid }, status });
    return wrapped.send({ method: "PATCH", path, body } as ApiRequest).catch(() => undefined);
  };
  answers.push(() => {
    throw new ApiError("conflict", { status: 409, reason: "Conflict" });
  });
  await send("a", statusWith(unknown, reconciling));
  await send("a", statusWith(failed, reconciling));
  expect(judge.takeFaults()).toEqual([expect.stringContaining("the first status has Ready=False")]);
  await send("a", statusWith(ready));
  answers.push(() => {
    throw new Error("no answer");
  });
  await send("b", statusWith(unknown, reconciling));
  await send("b", statusWith(ready));
  expect(judge.takeFaults()).toEqual([]);
  await send("b", statusWith(ready, stalled));
  expect(judge.takeFaults()).toEqual([expect.stringContaining("Ready is True beside Stalled")]);
  expect(judge.count).toBe(6);
});
