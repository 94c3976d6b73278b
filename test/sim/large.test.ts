/** Runs steps of `make sim PART=large` on a small cluster, with the audit of cluster/replica-walks.ts enabled for every event. */

import { expect, test } from "vitest";
import { hangLimitMs, seedOr } from "../support/random-budget.ts";
import { runJob } from "./cluster/jobs.ts";

const first = seedOr(1);

test.each([
  ["Asynchronous", ["growth", "nodeKilled", "restart"]],
  ["Consistent", ["zoneSilent"]],
] as const)(
  `a simulated cluster in three zones recovers within its time limit: %s, %j (seed ${first})`,
  { timeout: hangLimitMs() },
  async (consistency, steps) => {
    const large = { nodes: 6, slots: 32, consistency, steps, auditEvery: 1 };
    const [result] = await Array.fromAsync(runJob({ first, count: 1, large }));
    expect(result?.failure).toBeUndefined();
    const limited = result?.figures.filter(({ floor }) => floor !== undefined);
    expect(limited?.map(({ value, floor = 0 }) => value > 0.1 && value <= floor)).toEqual([true]);
  },
);
