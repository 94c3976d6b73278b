import { expect, test } from "vitest";
import { fitMemoryBytes, fitRequests } from "../../../operator/resources/limit-ranges.ts";

test.each([
  ["nothing", [], {}],
  ["a range that admits them", [{ min: { cpu: "10m" }, default: { cpu: "2", memory: "1Gi" } }], {}],
  ["a minimum", [{ min: { cpu: "100m" } }, { min: { cpu: "0.2" } }], { cpu: "200m" }],
  ["a ratio", [{ default: { cpu: "1" } }, { maxLimitRequestRatio: { cpu: "3" } }], { cpu: "334m" }],
  [
    "a ratio of memory",
    [{ default: { memory: "1Gi" }, maxLimitRequestRatio: { memory: "4" } }],
    { memory: "268435456" },
  ],
  ["a default limit below the request", [{ default: { cpu: "20m" } }], { cpu: "20m" }],
  ["ranges that contradict each other", [{ default: { cpu: "20m" } }, { min: { cpu: "30m" } }], { cpu: undefined }],
])("default requests are fitted to %s", (_, items, changed) => {
  const requests = { cpu: "50m", memory: "128Mi" };
  const limits = items.map((item) => ({ type: "Container", ...item }));
  expect(fitRequests(requests, limits)).toEqual({ ...requests, ...changed });
});

test("a node's default memory rises to the minimum, and never falls", () => {
  const limits = [{ type: "Container", min: { memory: "1Gi" } }];
  expect([2 ** 29, 2 ** 31].map((bytes) => fitMemoryBytes(bytes, limits))).toEqual([2 ** 30, 2 ** 31]);
});
