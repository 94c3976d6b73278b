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

test("a cache hangs when nothing at all happened for long, not when its server refuses", () => {
  expect(findHanging([cache], 1000 + HANG_MS)).toEqual([]);
  expect(findHanging([cache], 1001 + HANG_MS)).toEqual(["pods: the watch has made no progress for 600 s"]);
});

test("a cache that is not listed yet is waited for, one that may not be listed is not", () => {
  const forbidden = { ...cache, isSettled: true, isForbidden: true, lastError: "no rights" };
  expect(findUnready([cache, { ...cache, isSettled: true }])).toEqual(["pods: not listed yet (no answer)"]);
  expect(findUnready([forbidden])).toEqual([]);
});

test("without any of what all begins with it is not ready, with some of it it is", () => {
  const one = { ...cache, name: "pikaclusters", isEssential: true, isSettled: true };
  const forbidden = { ...one, isForbidden: true, lastError: "no rights" };
  expect(findUnready([forbidden, forbidden])).toEqual(Array(2).fill("pikaclusters: permission denied (no rights)"));
  expect(findUnready([forbidden, one])).toEqual([]);
});
