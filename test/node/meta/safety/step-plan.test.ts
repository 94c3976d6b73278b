import { expect, test } from "vitest";
import { describePlan, judgePlan, refuseMistake, type StepPlan } from "../../../../node/meta/safety/step-plan.ts";

function plan(step: StepPlan["step"], victim: object, source: object = {}): StepPlan {
  return { step, effect: "do it", victim: { name: "orders", ...victim }, source: { name: "old", ...source } };
}

test.each([
  [
    "a source and a target that are the same table",
    plan("overwrite", { identity: "t" }, { identity: "t" }),
    /are the same/,
  ],
  [
    "to mirror into a target that other clients write to",
    plan("mirror", { writes: "k" }),
    /takes writes from other clients \(k\)/,
  ],
  ["to mirror into a target that was emptied", plan("mirror", { replacement: "no marker" }), /no longer the target/],
  [
    "to recreate a table from another cluster's data",
    plan("recreate", { clusterId: "a" }, { clusterId: "b" }),
    /belongs to cluster b/,
  ],
  ["a request that was already carried out", { ...plan("recreate", {}), spent: "it was promoted" }, /it was promoted/],
])("the safety check refuses %s", (_, one, evidence) => {
  expect(judgePlan(one)?.evidence).toMatch(evidence);
  expect(() => refuseMistake(one)).toThrow(evidence);
});

test.each([
  ["a plan with no observations about its target", plan("mirror", {})],
  ["mirroring into a target without writes", plan("mirror", { writes: false, identity: "a" }, { identity: "b" })],
  ["a copy into a live table", plan("overwrite", { writes: "k" })],
  ["a restore in place of a live table", plan("recreate", { writes: "k", clusterId: "a" }, { clusterId: "a" })],
  ["a cluster that the user chose", plan("recreate", { clusterId: "a" }, { clusterId: "b", isClusterChosen: true })],
  ["a promotion with problems", { ...plan("promote", { clusterId: "a" }, { clusterId: "b" }), problems: ["late"] }],
])("the safety check allows %s", (_, one) => {
  expect(judgePlan(one)).toBeUndefined();
});

test("--overwrite overrides a refusal only if it names the target, and never if source and target are the same", () => {
  const inUse = plan("mirror", { writes: "k" });
  expect(() => refuseMistake(inUse, "orders")).not.toThrow();
  expect(() => refuseMistake(inUse, "carts")).toThrow("--overwrite names carts, but this command would change orders");
  expect(() => refuseMistake(plan("mirror", { identity: "t" }, { identity: "t" }), "orders")).toThrow("the same");
});

test("a printed plan names the target, the source and each problem", () => {
  const source = { clusterId: "c1", moment: "at noon" };
  expect(describePlan({ ...plan("recreate", { keyCount: 1200, writes: false }, source), problems: ["late"] })).toEqual([
    "plan: do it",
    "  changes: orders, 1,200 keys, no writes seen",
    "  from: old of cluster c1, at noon",
    "  problem: late",
  ]);
});
