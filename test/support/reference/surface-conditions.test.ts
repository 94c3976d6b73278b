import { expect, test } from "vitest";
import { conditionLinesOf } from "./surface-conditions.ts";

test.each([
  ['makeCondition("Full", true, { reason: a ? "Low" : "None", message })', "condition Full, reason Low, reason None"],
  ['const add = (type: string, why) => 0; add("Full", why)', "condition Full"],
  ['const INCIDENT_CONDITIONS = { a: "FailedOver" } as const', "condition FailedOver, reason FailedOver"],
  ['waitFor("NoRoom", message); const WAITING = "Waiting"', "reason NoRoom, reason Waiting"],
  ['new Map([["NoLeader", "ManagerUnavailable"]])', "reason ManagerUnavailable"],
  ['a === "Away"; find(status, "Ready"); new Set(["Lost"]); ["Ready"].includes(a); type A = "Wait"', ""],
  ['const a = { kind: "Wait", type: "Normal", action: "Scale" }; f("True", "text")', ""],
])("conditionLinesOf extracts condition types and reasons from source code: %s", (source, lines) => {
  expect(conditionLinesOf(source).join(", ")).toBe(lines);
});
