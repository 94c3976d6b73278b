/** Runs one fixed seed of `make swarm` with its hardest faults, and tests the checker for linearizability. */

import { join } from "node:path";
import { expect, test } from "vitest";
import { hasEtcd } from "../support/managers/etcd.ts";
import { canRun } from "../support/not-run.ts";
import { PIKA } from "../support/processes/program.ts";
import { findSealLack, runSealed } from "../support/processes/sealed.ts";
import type { SwarmOperation } from "../swarm/checks/episode.ts";
import { buildChecker, checkLinearizability } from "../swarm/checks/porcupine.ts";
import { UNDISTURBED } from "../swarm/checks/promises.ts";
import { parseForced } from "../swarm/plan/forced.ts";
import { describePlan, drawPlan } from "../swarm/plan/plan.ts";
import { describeProgram } from "../swarm/program.ts";
import type { SwarmOptions } from "../swarm/swarm-run.ts";

const FORCED =
  "lose-etcd-leader power-cut-all consistency=Consistent nodes.replicas=3 nodes.config.ioThreads=0 manager.replicas=3 backup=any";

test.runIf(hasEtcd() && canRun("a seed of the swarm", findSealLack()))(
  "tables keep their guarantees through a lost machine and a total power cut, and a restore equals its source",
  { timeout: 400_000 },
  async () => {
    // Skip the phase that watches the leaders of a quiet cluster, because it takes long.
    const plan = { ...drawPlan(1, parseForced(FORCED)), hasRest: false };
    const options: SwarmOptions = { plan, program: describeProgram(PIKA), checker: buildChecker(), patienceMs: 60_000 };
    const { code, output } = await runSealed(join(import.meta.dirname, "../swarm/sealed-seed.ts"), options);
    expect(code, `${describePlan(plan)}\n${output}`).toBe(0);
  },
);

test("the Porcupine checker accepts a linearizable history, and rejects a stale read and a lost write", {
  timeout: 400_000,
}, async () => {
  const checker = buildChecker();
  const usual = { table: "one", key: "k", node: "0", mayReadStale: false, outcome: "done" } as const;
  const write: SwarmOperation = { ...usual, kind: "write", value: 2, length: 2, sentMs: 10, endedMs: 20 };
  const isLegal = async (read: { value: number; sentMs: number }, after = [1, 2]) => {
    const { checkedCount, problems } = await checkLinearizability(checker, {
      sequences: [{ table: "one", key: "k", expires: false, before: [1], after }],
      operations: [write, { ...usual, kind: "read", ...read, endedMs: read.sentMs + 1 }],
      promises: new Map([["one", { ...UNDISTURBED, readsLast: true }]]),
    });
    expect(checkedCount).toBe(1);
    return problems.length === 0;
  };
  expect(await isLegal({ value: 1, sentMs: 15 })).toBe(true);
  expect(await isLegal({ value: 2, sentMs: 15 })).toBe(true);
  expect(await isLegal({ value: 1, sentMs: 25 })).toBe(false);
  expect(await isLegal({ value: 0, sentMs: 5 })).toBe(false);
  expect(await isLegal({ value: 1, sentMs: 5 }, [1])).toBe(false);
});
