import { expect, test } from "vitest";
import { findHanging, findUnready, HANG_MS } from "../../../operator/runtime/health.ts";

const cache = {
  name: "pods",
  isSettled: false,
  isForbidden: false,
  isEssential: false,
  lastStepMs: 1000,
  lastError: "no answer",
};

test("a cache counts as hung only after its watch has shown no activity for HANG_MS", () => {
  expect(findHanging([cache], 1000 + HANG_MS)).toEqual([]);
  expect(findHanging([cache], 1001 + HANG_MS)).toEqual(["pods: the watch has made no progress for 600 s"]);
});

test("readiness waits for a cache that has not synced, but not for a forbidden cache", () => {
  const forbidden = { ...cache, isSettled: true, isForbidden: true, lastError: "no rights" };
  expect(findUnready([cache, { ...cache, isSettled: true }])).toEqual(["pods: not listed yet (no answer)"]);
  expect(findUnready([forbidden])).toEqual([]);
});

test("the operator is unready if all essential caches are forbidden, but ready if one is readable", () => {
  const one = { ...cache, name: "pikaclusters", isEssential: true, isSettled: true };
  const forbidden = { ...one, isForbidden: true, lastError: "no rights" };
  expect(findUnready([forbidden, forbidden])).toEqual(Array(2).fill("pikaclusters: permission denied (no rights)"));
  expect(findUnready([forbidden, one])).toEqual([]);
});
