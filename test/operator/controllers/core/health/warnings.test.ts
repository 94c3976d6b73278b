/** Tests that a manager's findings become conditions and events, driven only by their rows in the table of reasons. */

import { expect, test } from "vitest";
import type { Finding } from "../../../../../node/meta/api/findings-api.ts";
import type { NodeLoad } from "../../../../../node/meta/api/manager-api.ts";
import { routeFinding } from "../../../../../operator/controllers/core/health/routing.ts";
import { makeFinding } from "../../../../../operator/diagnosis/finding.ts";
import { isWritten } from "../../../../../operator/kube/core/status-change.ts";
import { leads, memberReply } from "../../../../support/operator/cluster-observations.ts";
import { Reconciles } from "../../../../support/operator/reconciles.ts";

function serving(...findings: Finding[]) {
  return { manager: leads(3, { findings }) };
}

function later(over: Partial<Finding> = {}): Finding {
  const text = { title: "Hot", text: "a is too hot", remedy: "see `pika status`" };
  return { reason: "NodeTooHot", severity: "warning", ...text, nodes: ["a"], tables: [], ...over };
}

test("a finding with an unknown reason sets Degraded, and emits one event for each newly affected node", () => {
  const cluster = new Reconciles();
  cluster.next(serving());
  expect(cluster.next(serving(later()))).toEqual(["Warning NodeTooHot"]);
  expect(cluster.states("Ready", "Degraded")).toEqual(["True Ready", "True NodeTooHot"]);
  expect(cluster.message("Degraded")).toBe("a is too hot: see `kubectl pika status`");
  const before = cluster.status;
  cluster.next(serving(later({ figures: ["99 degrees"] })));
  expect(isWritten(before, cluster.status)).toBe(true);
  expect(cluster.next(serving(later({ text: "other words" })))).toEqual([]);
  cluster.next({});
  expect(cluster.next(serving(later()))).toEqual(["Normal Ready"]);
  expect(cluster.next(serving(later(), later({ nodes: ["b"] })))).toEqual(["Warning NodeTooHot"]);
  cluster.next(serving(later({ severity: "info" })));
  expect([cluster.states("Degraded"), cluster.status.reported]).toEqual([[undefined], undefined]);
});

test("another SlotsLost event is emitted each time the number of lost slots grows", () => {
  const cluster = new Reconciles();
  cluster.next(serving());
  const lost = (slots: number) =>
    serving(makeFinding("SlotsLost", { title: "Lost", text: "lost", tables: ["t"], slots }));
  const warnings = [2, 2, 3].map((slots) => cluster.next(lost(slots)).filter((event) => event.startsWith("Warning")));
  expect(warnings).toEqual([["Warning SlotsLost"], [], ["Warning SlotsLost"]]);
  expect(cluster.states("Ready", "Available", "DataAtRisk")).toEqual([
    "False SlotsWithoutLeader",
    "False SlotsWithoutLeader",
    "True SlotsLost",
  ]);
});

test("a finding with an unknown reason sets Degraded on a PikaTable only if the finding lists a table", () => {
  expect(routeFinding(later(), "PikaTable").condition).toBeUndefined();
  expect(routeFinding(later({ tables: ["t"] }), "PikaTable").condition).toBe("Degraded");
});

test("a node load that hovers near the threshold causes one event and one status write", () => {
  const cluster = new Reconciles();
  const busy = (busyPercent: number) => {
    const load = { tables: [], thread: { busyPercent } } as unknown as NodeLoad;
    return { manager: leads(3, { members: [memberReply("demo-nodes-0", { load })] }) };
  };
  cluster.next(busy(79));
  const states = [81, 79, 82, 69].map((percent) => [...cluster.next(busy(percent)), ...cluster.states("Degraded")]);
  const on = "True NodeOverloaded";
  expect(states).toEqual([["Warning NodeOverloaded", on], [on], [on], [undefined]]);
});
