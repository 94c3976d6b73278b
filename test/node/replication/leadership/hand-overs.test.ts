import { expect, test, vi } from "vitest";
import { replicaId } from "../../../../node/meta/ids.ts";
import { ScriptedReplicas } from "../../../support/replication/scripted-replicas.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

const MARKED = { successor: replicaId(2) };

/** Node 0 leads one slot, and node 1 follows. */
async function startNodePair() {
  const cluster = await ScriptedReplicas.start({ isPair: true, isPrompt: true, slotCount: 1 });
  const reported: unknown[] = [];
  const manager = Object.assign(cluster.manager, {
    askGrant: async () => 600,
    reportSteppedDown: async (slots: unknown) => reported.push(slots) > 0,
  });
  Object.defineProperty(manager, "kept", { get: () => cluster.topology, configurable: true });
  const serving = () => [0, 1].map((node) => cluster.replica(0, node).shard.isServing);
  return { cluster, manager, reported, serving };
}

test("in a hand-over under load, the leader steps down only once its successor has all writes", async () => {
  const { cluster, reported, serving } = await startNodePair();
  const unmarked = cluster.assignments;
  cluster.change(0, MARKED);
  for (let ms = 0; ms < 200; ms++, await cluster.pass(1)) if (serving()[0]) cluster.machine(0).write(0, 3, ms);
  await cluster.pass(2000);
  expect([serving(), reported]).toEqual([[false, false], [[[TABLE, 0, 1]]]]);
  expect(cluster.replica(0, 0).last.index).toBeGreaterThan(3);
  expect(cluster.replica(0, 1).applied).toEqual(cluster.replica(0, 0).last);
  cluster.assignments = unmarked;
  cluster.elect(0, 1);
  await cluster.pass(10);
  expect(serving()).toEqual([false, true]);
});

test("a leader resumes serving if its successor does not acknowledge the last entry in time", async () => {
  const { cluster, manager, reported, serving } = await startNodePair();
  manager.askGrant = async () => {
    for (const { link } of cluster.links.values()) link.isSilent = true;
    cluster.machine(0).write(0);
    return 600;
  };
  cluster.change(0, MARKED);
  await cluster.pass(100);
  expect(serving()).toEqual([false, false]);
  await cluster.pass(300);
  expect([serving(), reported]).toEqual([[true, false], []]);
});

test("a leader keeps serving until the hand-over request is saved on disk and a manager answers", async () => {
  const { cluster, manager, serving } = await startNodePair();
  const kept = vi.spyOn(manager, "kept", "get").mockReturnValue(cluster.topology);
  cluster.change(0, MARKED);
  await cluster.pass(500);
  kept.mockRestore();
  manager.askGrant = async () => 0;
  cluster.change(0, MARKED);
  await cluster.pass(500);
  expect(serving()).toEqual([true, false]);
});

test.each([
  [{}, true],
  [MARKED, false],
])(
  "a leader that restarts without managers leads again unless a hand-over was pending: marks %o, leads %s",
  async (first, leads) => {
    const { cluster, serving } = await startNodePair();
    await cluster.crashNode(1, "kill");
    cluster.change(0, first);
    await cluster.crashNode(0, "kill");
    cluster.areManagersUp = false;
    for (const node of [0, 1]) await cluster.startNode(node);
    cluster.connect();
    await cluster.pass(3000);
    expect(serving()).toEqual([leads, false]);
  },
);
