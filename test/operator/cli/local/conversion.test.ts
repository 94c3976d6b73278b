/** Tests how a local cluster waits for nodes that convert their databases from LevelDB, in virtual time. */

import { expect, test } from "vitest";
import type { Progress } from "../../../../operator/cli/local/apply-deadlines.ts";
import { LocalCluster } from "../../../../operator/cli/local/local-cluster.ts";
import type { LocalPlan } from "../../../../operator/cli/local/plan.ts";
import { Supervisor } from "../../../../operator/cli/local/supervisor.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { leads, memberReply } from "../../../support/operator/cluster-observations.ts";

const READY_MS = 20 * 60_000;

/** Applies a plan to two nodes, of which the second becomes ready after twenty minutes. */
async function apply(isConverting: boolean): Promise<Progress[]> {
  const clock = new VirtualClock();
  const isReady = (index: number) => index === 0 || clock.monotonicMs() >= READY_MS;
  const events = { onStart: () => {}, onExit: () => {} };
  const cluster = new LocalCluster({
    supervisor: new Supervisor({ launch: () => expect.unreachable(), clock, random: () => 0, events }),
    clock,
    hashPassword: (password) => password,
    removeData: () => expect.unreachable(),
    specify: () => [],
    askConverting: async ({ index }) => isConverting && !isReady(index),
    askReadiness: async ({ index }) => (isReady(index) ? undefined : "waiting for its database (40 %)"),
    manager: {
      cluster: async () => ({ generation: 0 }),
      putCluster: async () => {},
      tables: async () => [],
      putTable: async () => {},
      moves: async () => ({ count: 0 }),
      drain: () => expect.unreachable(),
      retire: () => expect.unreachable(),
      prepareRestart: () => expect.unreachable(),
      restartBatch: () => expect.unreachable(),
      restartSafety: () => expect.unreachable(),
      nodes: async () => nodes.map(({ name }) => memberReply(name)),
      status: async () => (isReady(1) ? ready : starting),
    },
  });
  const nodes = [0, 1].map((index) => ({ index, name: `demo-nodes-${index}`, zone: "" }));
  const ready = leads(2).status;
  const starting = { ...ready, nodes: { ...ready.nodes, ready: 1 }, isReady: false };
  const plan = { cluster: "demo", nodes, leaving: [], tables: [], adminPassword: "" } as unknown as LocalPlan;
  const progress: Progress[] = [];
  const { signal } = new AbortController();
  const applying = cluster.apply({ plan, generation: 1, signal, onProgress: (one) => progress.push(one) });
  let isDone = false;
  const end = (): void => {
    isDone = true;
  };
  applying.then(end, end);
  while (!isDone) await clock.advanceAsync(10_000);
  await applying;
  return progress;
}

test("apply waits for a conversion beyond its deadlines, and shows the progress", async () => {
  expect((await apply(true)).at(-1)).toEqual({
    text: expect.stringContaining("demo-nodes-1: waiting for its database (40 %)"),
    isConverting: true,
  });
});

test("apply gives up on a node that is not ready for another reason", async () => {
  await expect(apply(false)).rejects.toMatchObject({ code: "NotReady" });
});
