import { expect, test } from "vitest";
import type { NodeLoad } from "../../../../../node/meta/api/manager-api.ts";
import { isWritten } from "../../../../../operator/kube/core/status-change.ts";
import { leads, memberReply } from "../../../../support/operator/cluster-observations.ts";
import { Reconciles } from "../../../../support/operator/reconciles.ts";

function withSecond(load: Partial<NodeLoad>) {
  const members = [{}, load, {}].map((one, number) =>
    memberReply(`demo-nodes-${number}`, { isReady: true, load: { tables: [], ...one } as NodeLoad }),
  );
  return { manager: leads(3, { members }) };
}

const wrong = (offsetMs: number, machines = 3) => withSecond({ clock: { offsetMs, machines, isWrong: true } });

test("a wrong clock is reported once, even as its offset changes, and the cluster stays ready", () => {
  const cluster = new Reconciles();
  cluster.next(withSecond({ clock: { offsetMs: 20, machines: 3, isWrong: false } }));
  expect(cluster.states("ClockSkewed")).toEqual([undefined]);
  expect(cluster.next(wrong(600_000))).toEqual(["Warning ClockWrong"]);
  expect(cluster.states("Ready", "ClockSkewed")).toEqual(["True Ready", "True ClockWrong"]);
  expect(cluster.message("ClockSkewed")).toMatch(/clock of demo-nodes-1 .* leads only/);
  const before = cluster.status;
  cluster.next(wrong(590_000));
  expect(isWritten(before, cluster.status)).toBe(true);
  cluster.next({ manager: { kind: "Unavailable", message: "" } });
  expect(cluster.states("ClockSkewed")).toEqual(["True ClockWrong"]);
  cluster.next(wrong(300_000, 2));
  expect(cluster.message("ClockSkewed")).toContain("cannot tell which clock is right");
  cluster.next(withSecond({}));
  expect(cluster.states("ClockSkewed")).toEqual([undefined]);
});

test("ClockSkewed lists the slots whose time is in the future", () => {
  const cluster = new Reconciles();
  cluster.next(withSecond({ slotsAhead: [{ table: "locks", count: 9, slots: [0, 2, 4, 6, 8], aheadMs: 600_000 }] }));
  expect(cluster.states("ClockSkewed")).toEqual(["True SlotTimeAhead"]);
  expect(cluster.message("ClockSkewed")).toContain("locks/0, locks/2, locks/4, locks/6, locks/8 and 4 more");
});
