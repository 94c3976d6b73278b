import { expect, test } from "vitest";
import type { FaultName } from "../faults/faults.ts";
import type { Edit, Spec } from "../plan/setup.ts";
import { promiseInStep, type StepFacts } from "./step-promise.ts";

interface Case extends Partial<Pick<StepFacts, "onVictim" | "isStarved" | "hasReceipts">> {
  readonly fsync?: string;
  readonly mode?: string;
  readonly edit?: Edit;
}

function promised(
  fault: FaultName,
  table: Spec,
  { fsync = "everysec", mode = "Automatic", edit, ...facts }: Case = {},
) {
  const cluster = { nodes: { config: { fsync } }, failover: { mode } };
  const setup = { cluster, tables: { one: { clusterRef: { name: "swarm" }, ...table } } };
  const step = {
    fault,
    ...(edit && { edit }),
    delayMs: 0,
    lengthMs: 0,
    table: "one",
    role: "leader",
    seed: 0,
  } as const;
  return promiseInStep("one", { step, setup, onVictim: ["one"], isStarved: false, hasReceipts: true, ...facts });
}

const CONSISTENT = { consistency: "Consistent" };
const ASYNCHRONOUS = { replication: "Asynchronous" };
const GUARDED = { replicas: 3, minInSyncReplicas: 1 };

test.each<[Spec, Case, string]>([
  [{}, { fsync: "no" }, "none none none"],
  [{ replicas: 1 }, { fsync: "no" }, "none none none"],
  [{ replication: "Asynchronous" }, {}, "saved recent unsynced"],
  [{ ...ASYNCHRONOUS, replicas: 1 }, {}, "none unsynced unsynced"],
  [{ ...ASYNCHRONOUS, replicas: 1 }, { fsync: "no" }, "none any any"],
  [ASYNCHRONOUS, {}, "saved recent unsynced"],
  [ASYNCHRONOUS, { fsync: "always" }, "saved saved none"],
  [ASYNCHRONOUS, { mode: "Manual" }, "none recent unsynced"],
  [GUARDED, {}, "none none none"],
  [CONSISTENT, { fsync: "no" }, "none none none"],
])("the manual's table of losses: %j with %j", (table, settings, wanted) => {
  const faults = ["kill", "power-cut", "power-cut-all"] as const;
  expect(faults.map((fault) => promised(fault, table, settings).loss).join(" ")).toBe(wanted);
});

test("a table must serve without a node if it has a replica to spare, and somebody to choose a leader", () => {
  const tables = [{}, GUARDED, CONSISTENT, { replicas: 1 }, { minInSyncReplicas: 1 }];
  expect(tables.map((table) => promised("kill", table).mustServe)).toEqual([true, true, true, false, false]);
  expect(tables.filter((table) => promised("kill", table, { mode: "Manual" }).mustServe)).toEqual([CONSISTENT]);
});

test("a table without a replica on the victim must not notice the fault", () => {
  expect(promised("kill", {}, { onVictim: [] })).toMatchObject({ loss: "none", mayFail: false, mustServe: true });
});

test("a table that changes its mode has the weaker promise of the two", () => {
  const edit = { table: "one", path: "consistency", value: "Consistent" };
  expect(promised("kill", ASYNCHRONOUS, { edit })).toMatchObject({ loss: "saved", mustServe: true, readsLast: false });
  expect(promised("kill", {}, { edit })).toMatchObject({ loss: "none", readsLast: true, followerReadsLast: false });
  expect(promised("kill", CONSISTENT)).toMatchObject({ loss: "none", readsLast: true, followerReadsLast: true });
});

test("only a table with receipts must know the outcome of its forwarded writes", () => {
  const knows = (...of: Parameters<typeof promised>) => promised(...of).knowsOutcomes;
  expect([{}, CONSISTENT, ASYNCHRONOUS].map((table) => knows("kill", table))).toEqual([true, true, false]);
  expect(knows("kill", {}, { isStarved: true, edit: { table: "one", path: "replicas", value: 3 } })).toBe(true);
  expect(knows("kill", {}, { hasReceipts: false })).toBe(false);
  expect(knows("kill", {}, { edit: { table: "one", path: "consistency", value: "Consistent" } })).toBe(false);
  expect(knows("kill", {}, { edit: { table: "one", path: "users", value: [] } })).toBe(false);
  for (const fault of ["accept-loss", "stop-all", "read-only-kill"] as const)
    expect(knows(fault, CONSISTENT)).toBe(false);
});

test("a starved process excuses no loss that a pause would not", () => {
  const starved = (table: Spec) => promised("hand-over", table, { isStarved: true });
  expect([ASYNCHRONOUS, {}, CONSISTENT].map((table) => starved(table).loss)).toEqual(["saved", "none", "none"]);
});
