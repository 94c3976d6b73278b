import { expect, test } from "vitest";
import { LeadPauses } from "../../../../operator/manager/failover/lead-pauses.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const NODE = nodeIdOf(1);
const at = (startId: string, nowMs: number) => ({ startId, nowMs, wallMs: 1_000_000 + nowMs });

test("a node's downtime in a restart runs from the last time it served its slots to the first time it serves them again", () => {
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

test("if a restarted node dies again before it serves its slots, both restarts count as one downtime", () => {
  const pauses = new LeadPauses();
  pauses.served(NODE, at("a", 0));
  pauses.registered(NODE, { startId: "b", slots: 2 });
  pauses.registered(NODE, { startId: "c", slots: 2 });
  expect(pauses.served(NODE, at("c", 9000))?.durationMs).toBe(9000);
});

test("no downtime is recorded if a node starts for the first time, leads no slots, or registers again without a restart", () => {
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
