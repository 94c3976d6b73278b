import { describe, expect, test } from "vitest";
import {
  BUDGET_BURST,
  MAX_PAUSE_MS,
  MAX_TRIES,
  type RequestOutcome,
  RetryBudget,
  retryDelayMs,
} from "../../../../operator/kube/core/retry-policy.ts";

const answered = (status: number, retryAfterMs?: number): RequestOutcome => ({
  kind: "answered",
  status,
  retryAfterMs,
});
const delayOf = (outcome: RequestOutcome, isRepeatable: boolean, tries = 1) =>
  retryDelayMs(outcome, { tries, isRepeatable, random: 0 });

describe("a request is sent again", () => {
  test.each([
    ["after a 429 with Retry-After", answered(429, 2000), false, 2000],
    ["after a 429 without Retry-After", answered(429), false, 1000],
    ["after a 503 with Retry-After, even if it is not idempotent", answered(503, 1000), false, 1000],
    ["after a 500 if it is idempotent", answered(500), true, 50],
    ["immediately after a first 401", answered(401), false, 0],
    ["if no connection was established", { kind: "unanswered", wasSent: false } as const, false, 50],
    ["if it got no response and is idempotent", { kind: "unanswered", wasSent: true } as const, true, 50],
  ])("%s", (_, outcome, isRepeatable, wanted) => {
    expect(delayOf(outcome, isRepeatable)).toBe(wanted);
  });
});

describe("a request is not sent again", () => {
  test.each([
    ["if it got no response and is not idempotent", { kind: "unanswered", wasSent: true } as const, false, 1],
    ["after a 500 if it is not idempotent", answered(500), false, 1],
    ["after a 409 Conflict", answered(409), true, 1],
    ["after a 410 Gone", answered(410), true, 1],
    ["after a second 401", answered(401), true, 2],
    ["if Retry-After exceeds MAX_PAUSE_MS", answered(429, MAX_PAUSE_MS + 1), true, 1],
    ["after MAX_TRIES attempts", answered(429, 1), true, MAX_TRIES],
  ])("%s", (_, outcome, isRepeatable, tries) => {
    expect(delayOf(outcome, isRepeatable, tries)).toBeUndefined();
  });
});

test("retry delays grow with each attempt and have jitter", () => {
  const waits = [1, 2, 3].map((tries) => delayOf(answered(500), true, tries));
  expect(waits).toEqual([50, 100, 200]);
  expect(retryDelayMs(answered(500), { tries: 1, isRepeatable: true, random: 0.99 })).toBeCloseTo(99.5);
});

test("after an initial burst, the retry budget allows one retry per ten requests", () => {
  const budget = new RetryBudget();
  let retries = 0;
  for (let i = 0; i < 1000; i++) {
    budget.deposit();
    while (budget.withdraw()) retries++;
  }
  expect(retries).toBeGreaterThanOrEqual(BUDGET_BURST);
  expect(retries).toBeLessThanOrEqual(BUDGET_BURST + 100);
});
