import { expect, test } from "vitest";
import { LeadPauses } from "../../../../operator/manager/failover/lead-pauses.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const NODE = nodeIdOf(1);
const at = (startId: string, nowMs: number) => ({ startId, nowMs, wallMs: 1_000_000 + nowMs });

test("a restart's downtime is measured from when the node last served its slots until it serves them again", () => {
  const pauses = new LeadPauses();
  expect(pauses.served(NODE, at("a", 100))).toBeUndefined();
  pauses.served(NODE, at("a", 600));
  pauses.registered(NODE, { startId: "b", slots: 21 });
  expect(pauses.isPaused(NODE)).toBe(true);
  const pause = { slots: 21, durationMs: 3100, endedMs: 1_003_700 };
  expect(pauses.served(NODE, at("b", 3700))).toEqual(pause);
  expect(pauses.isPaused(NODE)).toBe(false);
  expect(pauses.served(NODE, at("b", 4200))).toBeUndefined();
  expect(pauses.lastOf(NODE)).toEqual(pause);
});

test("a node that dies again before it serves causes one long slot pause", () => {
  const pauses = new LeadPauses();
  pauses.served(NODE, at("a", 0));
  pauses.registered(NODE, { startId: "b", slots: 2 });
  pauses.registered(NODE, { startId: "c", slots: 2 });
  expect(pauses.served(NODE, at("c", 9000))?.durationMs).toBe(9000);
});

test("no slot pause is recorded for a first start, a node that leads nothing, or a repeated registration", () => {
  const pauses = new LeadPauses();
  pauses.registered(NODE, { startId: "a", slots: 2 });
  expect(pauses.isPaused(NODE)).toBe(false);
  pauses.served(NODE, at("a", 0));
  pauses.registered(NODE, { startId: "a", slots: 2 });
  expect(pauses.isPaused(NODE)).toBe(false);
  pauses.registered(NODE, { startId: "b", slots: 0 });
  expect(pauses.isPaused(NODE)).toBe(false);
  expect(pauses.lastOf(NODE)).toBeUndefined();
});
