import { expect, test } from "vitest";
import { declaredModeOf } from "../../../operator/api/v1alpha1/table/consistency.ts";
import { CONNECTION_KINDS, listLogins } from "../clients/connection-kinds.ts";
import { ERRANDS } from "../clients/errands.ts";
import { MODULE_WORKLOADS } from "../clients/module-workloads.ts";
import { WORKLOADS } from "../clients/workloads.ts";
import { CLOUD_FAULTS } from "../faults/cloud-faults.ts";
import type { Fault } from "../faults/fault.ts";
import { FAULTS } from "../faults/faults.ts";
import { parseForced } from "./forced.ts";
import { describePlan, drawPlan, keepStages, setupsOf } from "./plan.ts";
import { CLUSTER, isValid, nodeName, specOf, tableSettings, valueAt, ZONES } from "./setup.ts";

const PLANS = Array.from({ length: 100 }, (_, seed) => drawPlan(seed));

test("a seed repeats its plan, also after JSON, and other seeds have other plans", () => {
  expect(JSON.parse(JSON.stringify(drawPlan(7)))).toStrictEqual(PLANS[7]);
  expect(new Set(PLANS.map((plan) => describePlan({ ...plan, seed: 0 }))).size).toBe(PLANS.length);
});

test.each([
  [[0, 1, 2], 3, true],
  [[0, 1, 3], 2, true],
  [[0, 1, 3], 3, false],
])("a table in three zones on the nodes %j with %i replicas may be drawn: %s", (nodes, replicas, expected) => {
  const cluster = { nodes: { replicas: 6, zones: ZONES.map((name) => ({ name })) } };
  const one = { clusterRef: { name: CLUSTER }, replicas, placement: { zones: ZONES, nodes: nodes.map(nodeName) } };
  expect(isValid({ cluster, tables: { one } })).toBe(expected);
});

test("three hundred seeds have every fault, errand, workload and kind of connection", () => {
  const drawn = new Set<string>(
    [...PLANS, ...Array.from({ length: 200 }, (_, index) => drawPlan(100 + index))].flatMap(
      ({ steps, sequences, clients }) => [
        ...steps.map(({ fault }) => fault),
        ...steps.flatMap(({ errand }) => errand?.name ?? []),
        ...sequences.map(({ workload }) => workload),
        ...clients.flatMap(({ kinds }) => kinds),
      ],
    ),
  );
  const names = [FAULTS, ERRANDS, WORKLOADS, CONNECTION_KINDS].flatMap((rows) => Object.keys(rows));
  expect(names.filter((name) => !drawn.has(name))).toEqual([]);
  expect(new Set(names).size, "WITH needs names that differ").toBe(names.length);
});

test("some seeds hand slots over after a restart, which warms a cache, and others turn warming off", () => {
  // A node that restarts after the first step has not cached the counter keys of earlier steps, and nobody writes them again. A
  // later hand-over to that node can therefore warm its cache with those keys.
  const modes = PLANS.flatMap(({ setup, steps }) => {
    const restartAt = steps.findIndex(({ fault }, at) => at > 0 && /^(kill|crash|stop|power-cut)/.test(fault));
    const isHandedOver = steps.slice(restartAt + 1).some(({ fault }) => ["hand-over", "drain", "stop"].includes(fault));
    return restartAt > 0 && isHandedOver ? [valueAt(setup.cluster, "nodes.config.handOverCache") ?? "warm"] : [];
  });
  expect(modes).toContain("warm");
  expect(PLANS.map(({ setup }) => valueAt(setup.cluster, "nodes.config.handOverCache"))).toContain("cold");
});

test.each(["full-quota", "quota-slip"])("the fault %s hits only tables that may have a size limit", (fault) => {
  const hit = Array.from({ length: 40 }, (_, seed) => drawPlan(seed, parseForced(fault))).flatMap(({ setup, steps }) =>
    steps.filter((step) => step.fault === fault).map(({ table }) => setup.tables[table]?.keyCount),
  );
  expect(hit.length).toBeGreaterThan(0);
  expect(hit).not.toContain("Approximate");
});

test("any twelve consecutive seeds have each of a cloud's limits", () => {
  for (let first = 0; first + 12 <= PLANS.length; first++) {
    const faults = PLANS.slice(first, first + 12).flatMap(({ steps }) => steps.map(({ fault }) => fault));
    expect(faults, `from seed ${first}`).toEqual(expect.arrayContaining(Object.keys(CLOUD_FAULTS)));
  }
});

test("every seed interrupts a reconfiguration, and any five consecutive seeds have the hardest faults", () => {
  for (const { steps } of PLANS) expect(steps.some(({ edit, afterChanges }) => edit && afterChanges)).toBe(true);
  for (let first = 0; first + 5 <= PLANS.length; first++) {
    const faults = PLANS.slice(first, first + 5).flatMap(({ steps }) => steps.map(({ fault }) => fault));
    expect(faults).toEqual(expect.arrayContaining(["failing-disk", "stop-all", "accept-loss", "stall-and-kill"]));
  }
});

test("many steps aim at a synchronous table, and edits lead from each mode to each other one", () => {
  const steps = PLANS.flatMap((plan) =>
    plan.steps.map(({ table }, index) =>
      setupsOf(plan)
        .slice(index, index + 2)
        .map((setup) => declaredModeOf(specOf(setup, table))),
    ),
  );
  expect(steps.filter(([before]) => before === "Synchronous").length).toBeGreaterThan(0.4 * steps.length);
  expect(new Set(steps.map((modes) => modes.join(" to "))).size).toBe(3 * 3);
});

test("a shortened plan starts with the earlier edits, and has the final checks only if they are among its stages", () => {
  for (const plan of PLANS) {
    const [middle, end] = [keepStages(plan, [3, 4]), keepStages(plan, [6, 6])];
    expect(setupsOf(middle)).toEqual(setupsOf(plan).slice(2, 5));
    expect(middle.restore ?? middle.calmErrands).toBeUndefined();
    expect([end.steps, end.restore?.beforeStep, end.calmErrands]).toEqual([[], plan.restore && 0, plan.calmErrands]);
  }
});

test("each fault has a setup in which it is possible, and overlaps an edit only if its row says so", () => {
  for (const plan of PLANS) {
    for (const [index, step] of plan.steps.entries()) {
      const fault: Fault = FAULTS[step.fault];
      expect(fault.isPossible?.(setupsOf(plan)[index + 1] ?? plan.setup, step.table) ?? true).toBe(true);
      if (step.edit && step.fault !== "edit")
        expect([fault.overlapsEdits, step.edit.table]).toEqual([true, step.table]);
    }
  }
});

test("WITH forces faults, edits, fields, workloads and kinds of connection", () => {
  const forced = parseForced(
    "kill,pause watch readonly leaders=Together replicas=3 backup=any featureLevel=8 edit:consistency",
  );
  for (const seed of [1, 2, 3]) {
    const { setup, steps, sequences, clients, restore } = drawPlan(seed, forced);
    expect(steps).toMatchObject([{ fault: "kill", edit: { table: "one", path: "consistency" } }, { fault: "pause" }]);
    expect(setup).toMatchObject({
      cluster: { featureLevel: "8" },
      tables: { one: { leaders: "Together", replicas: 3 } },
    });
    expect(sequences.every(({ workload }) => workload === "watch")).toBe(true);
    expect(clients.every(({ kinds }) => kinds.includes("readonly"))).toBe(true);
    expect(restore).toBeDefined();
  }
});

test("WITH forces a standby, whose source is archived in every step", () => {
  for (const seed of [1, 2, 3]) {
    const plan = drawPlan(seed, parseForced("standby edit edit:backup.tables"));
    const source = valueAt(plan.standby?.spec ?? {}, "replicaOf.table");
    expect(source).toEqual(expect.any(String));
    for (const { cluster } of setupsOf(plan)) expect(valueAt(cluster, "backup.tables") ?? [source]).toContain(source);
  }
});

test("WITH forces the JSON and Bloom workloads", () => {
  const { sequences } = drawPlan(1, parseForced("modules"));
  expect(new Set(sequences.map(({ workload }) => workload in MODULE_WORKLOADS))).toEqual(new Set([true]));
});

test("WITH refuses an unknown word, and choices that exclude each other", () => {
  expect(() => parseForced("kill explode")).toThrow(/unknown word "explode". Use kill, /);
  expect(() => drawPlan(1, parseForced("accept-loss nodes.replicas=4"))).toThrow("exclude each other");
});

test("only the clients of a table with a local user are excused for local reads", () => {
  for (const plan of PLANS) {
    for (const { sequence } of plan.clients.filter(({ kinds }) => kinds.includes("local-reads"))) {
      const table = plan.sequences[sequence]?.table ?? "";
      expect(setupsOf(plan).some((setup) => tableSettings(setup, table).localUserPassword)).toBe(true);
    }
  }
});

test("WITH forces local reads and combined passwords", () => {
  const plan = drawPlan(1, parseForced("local-reads combined-password"));
  const table = tableSettings(plan.setup, "one");
  const login = listLogins({ table, kinds: plan.clients[0]?.kinds ?? [] }).at(-1);
  expect(login?.at(-1)).toBe(`pika~${table.name}_nearby~${table.localUserPassword}`);
});
