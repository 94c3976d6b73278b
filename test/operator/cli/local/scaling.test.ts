import { expect, test } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import type { LocalPlan } from "../../../../operator/cli/local/plan.ts";
import { type ScalingDeps, shrink } from "../../../../operator/cli/local/scaling.ts";

const ACTIVE = { state: "active", replicas: 4, drainedBy: null };
const DRAINING = { state: "draining", replicas: 4, drainedBy: "local" };
const EMPTY = { ...DRAINING, replicas: 0 };

/** Runs one step of a scale-in to a single node, and returns its actions. Every member has a process. */
async function stepsOf(members: readonly object[], { onScaleIn = "Retain", isAlive = false } = {}) {
  const steps: string[] = [];
  const deps = {
    supervisor: {
      names: () => ["manager-1", ...members.map((_, index) => `node-${index}`)],
      remove: async (name: string) => steps.push(`stop ${name}`),
    },
    manager: {
      status: async () => ({ epoch: 1 }),
      nodes: async () => members.map((member, id) => ({ id, name: `demo-nodes-${id}`, ...member })),
      drain: async (id: string, request: { isDraining: boolean }) =>
        steps.push(`${request.isDraining ? "drain" : "lift"} ${id}`),
      retire: async (id: string) => {
        if (isAlive) throw new OperatingError("NodeAlive", "it was heard of lately");
        steps.push(`retire ${id}`);
      },
    },
    removeData: (name: string) => steps.push(`delete ${name}`),
  };
  const plan = { cluster: "demo", nodes: [{}], onScaleIn } as unknown as LocalPlan;
  const isDone = await shrink(plan, deps as unknown as ScalingDeps).catch(() => false);
  return isDone ? [...steps, "done"] : steps;
}

test.each([
  ["drains all surplus nodes at once", [ACTIVE, ACTIVE, { ...ACTIVE, replicas: 0 }], ["drain 1", "drain 2"]],
  ["does not stop a node that still holds replicas", [ACTIVE, DRAINING], []],
  ["removes the node with the highest ordinal first", [ACTIVE, EMPTY, EMPTY], ["stop node-2", "retire 2"]],
  ["cancels its drain of a node that is no longer surplus", [DRAINING], ["lift 0", "done"]],
  ["does not cancel a drain that a user started", [{ ...DRAINING, drainedBy: "cli" }], ["done"]],
  [
    "stops a surplus process that never joined, and ignores a member that it did not start",
    [ACTIVE, { ...ACTIVE, name: "x-nodes-1" }],
    ["stop node-1"],
  ],
])("a scale-in of a local cluster %s", async (_what, members, steps) => {
  expect(await stepsOf(members)).toEqual(steps);
});

test("a scale-in deletes a node's data only with onScaleIn Delete, and only right after retiring the node", async () => {
  const onScaleIn = "Delete";
  expect(await stepsOf([ACTIVE, EMPTY], { onScaleIn })).toEqual(["stop node-1", "retire 1", "delete node-1"]);
  expect(await stepsOf([ACTIVE, EMPTY], { onScaleIn, isAlive: true })).toEqual(["stop node-1"]);
  expect(await stepsOf([ACTIVE, { state: "retired" }], { onScaleIn })).toEqual(["stop node-1"]);
});
