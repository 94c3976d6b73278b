import { expect, test } from "vitest";
import { retry, waitFor } from "../../../operator/controllers/core/task.ts";
import {
  deferErrors,
  isBlocked,
  Outcome,
  reportErrors,
  runReconcile,
  type Step,
  type StepContext,
  stop,
  when,
} from "../../../operator/controllers/step-runner.ts";
import { ApiError } from "../../../operator/kube/api-error.ts";

type Context = StepContext & { readonly log: string[] };

const mark =
  (name: string): Step<Context> =>
  ({ log }) =>
    void log.push(name);
const blocked: Step<Context> = () => waitFor("WaitingForNodes", "0 of 3");
const broken: Step<Context> = () => Promise.reject(new Error("timeout"));
const forbidden: Step<Context> = () => Promise.reject(new ApiError("no role", { status: 403, reason: "Forbidden" }));
const stale: Step<Context> = () => Promise.reject(new ApiError("modified", { status: 409, reason: "Conflict" }));
const [a, b] = [mark("a"), mark("b")];

test.each<[string, Step<Context>[], string]>([
  [
    "later steps run after a blocker, and the first blocker is reported",
    [blocked, a, () => retry("Updating", ""), b],
    "a, b, status WaitingForNodes",
  ],
  ["a group of steps is skipped unless its condition holds", [when(() => false, [a]), b], "b, status Ready"],
  [
    "stop inside a group skips all remaining steps, and the blocker is reported",
    [when<Context>(isBlocked, [stop]), a, blocked, when<Context>(isBlocked, [stop, a]), b],
    "a, status WaitingForNodes",
  ],
  [
    "a group ends when its condition no longer holds",
    [when(({ log }) => log.length < 1, [a, a]), b],
    "a, b, status Ready",
  ],
  ["a conflict inside reportErrors is retried without a report too", [reportErrors([stale, a]), b], "threw modified"],
  ["a missing permission skips the remaining steps, and is reported as Forbidden", [forbidden, a], "status Forbidden"],
  ["an error outside a group stops the list, and the status reports it", [broken, a], "status Failed, threw timeout"],
  ["a conflict with a newer version of an object is retried without a report", [stale, a], "threw modified"],
  [
    "reportErrors puts an error in the status, and rethrows it after the status write",
    [blocked, reportErrors([broken, a]), b],
    "b, status Failed, threw timeout",
  ],
  [
    "reportErrors reports a missing permission without throwing",
    [reportErrors([forbidden, a]), b],
    "b, status Forbidden",
  ],
  ["deferErrors keeps an error out of the status", [deferErrors([broken, a]), b], "b, status Ready, threw timeout"],
])("%s", async (_title, steps, expected) => {
  const log: string[] = [];
  const writeStatus = async ({ outcome }: Context) => void log.push(`status ${outcome.blocker?.reason ?? "Ready"}`);
  const context = { log, outcome: new Outcome() } as Context;
  await runReconcile(context, steps, writeStatus).catch(({ message }) => log.push(`threw ${message}`));
  expect(log.join(", ")).toBe(expected);
});

test("a reconcile is requeued after the shortest requested delay, and not at all without a request", async () => {
  const run = (...delaysMs: (number | undefined)[]) => {
    const steps = delaysMs.map((delayMs) => (context: Context) => context.outcome.requeue(delayMs));
    return runReconcile({ outcome: new Outcome() } as Context, steps, async () => {});
  };
  expect(await run(5000, 0, undefined, 1000)).toEqual({ requeueAfterMs: 0 });
  expect(await run(undefined)).toEqual({});
});
