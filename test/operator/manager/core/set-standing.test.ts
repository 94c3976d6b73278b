/** Tests that the status, restarts and hand-overs count the members of a synchronous table's in-sync set. */

import { expect, test } from "vitest";
import type { SlotsReply } from "../../../../node/meta/api/insight-api.ts";
import type { StatusReply, TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { countOneCopyByFollower } from "../../../../operator/manager/core/status.ts";
import { STEADY_MS } from "../../../../operator/manager/failover/core/leader-spread.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

/** Starts two nodes. Node 1 has been down, and is in sync again. Node 0 leads all slots, and does not report the joins. */
async function startWithAwaitedFollower(table: Partial<TableSpec> = {}) {
  const play = await ScriptedNodes.start(3, {
    replicas: 2,
    placement: { nodes: ["demo-nodes-0", "demo-nodes-1"] },
    ...table,
  });
  play.node(1).pulse = "gone";
  await play.pass(5000);
  play.node(0).changesSets = false;
  play.node(1).pulse = "running";
  await play.pass(STEADY_MS + 3000);
  const status = async () => (await play.get("/v1/status")) as StatusReply;
  const join = async () => {
    play.node(0).changesSets = true;
    await play.pass(3000);
  };
  return { play, status, join };
}

test("a follower that is in sync counts only once it is a set member", async () => {
  const { play, status, join } = await startWithAwaitedFollower();
  const safety = () => play.get("/v1/nodes/demo-nodes-0/restart-safety");
  expect(await status()).toMatchObject({ isReady: false, slots: { underReplicated: 16, onOneCopy: 16 } });
  expect(await safety()).toMatchObject({ isSafe: false, blockerCount: 16 });
  await join();
  expect((await status()).slots).toEqual({ total: 16, withLeader: 16, underReplicated: 0, lost: 0 });
  expect([(await status()).isReady, await safety()]).toMatchObject([true, { isSafe: true }]);
});

test("a table's slot list shows a follower as in sync only once it is a set member", async () => {
  const { play, join } = await startWithAwaitedFollower();
  const countOutOfSync = async () =>
    ((await play.get("/v1/tables/t/slots")) as SlotsReply).nodes.map((one) => one.outOfSync);
  expect(await countOutOfSync()).toEqual([0, 16]);
  await join();
  expect(await countOutOfSync()).toEqual([0, 0]);
});

test("a suspect set member does not make its leader's restart safe", async () => {
  const play = await ScriptedNodes.start(2, { slots: 1, replicas: 2 });
  const leader = play.leads.indexOf(1);
  for (const { id } of play.slots.flatMap(({ replicas }) => replicas)) play.node(1 - leader).restored.add(id);
  await play.pass(500);
  expect(await play.get(`/v1/nodes/demo-nodes-${leader}/restart-safety`)).toMatchObject({ isSafe: false });
});

test("only set members count for minInSyncReplicas", async () => {
  const { status, join } = await startWithAwaitedFollower({ minInSyncReplicas: 1 });
  expect((await status()).slots.refusingWrites).toBe(16);
  await join();
  expect((await status()).slots.refusingWrites).toBeUndefined();
});

test("slots that run on one copy have a finding, and are counted by their missing follower", async () => {
  const { play, status, join } = await startWithAwaitedFollower();
  const findings = async () => (await status()).findings.filter(({ reason }) => reason === "SlotsOnOneCopy");
  const counts = () => Object.fromEntries(countOneCopyByFollower(play.state, play.session.shown));
  expect(await findings()).toMatchObject([{ title: "16 slots of table t run on one copy", slots: 16 }]);
  expect(counts()).toEqual({ "": 0, "demo-nodes-1": 16 });
  await join();
  expect([await findings(), counts()]).toEqual([[], { "": 0 }]);
});

test.each<[string, Partial<TableSpec>]>([
  ["wants one replica", { replicas: 1 }],
  ["is asynchronous", { replicas: 2, replication: "Asynchronous" }],
  ["keeps two of three members", { replicas: 3 }],
])("a table that %s is not reported as running on one copy", async (_, table) => {
  const play = await ScriptedNodes.start(3, table);
  play.node(1).pulse = "gone";
  await play.pass(5000);
  expect(((await play.get("/v1/status")) as StatusReply).slots.onOneCopy).toBeUndefined();
});

test("leader balancing waits for the follower to join the set", async () => {
  const { play, join } = await startWithAwaitedFollower();
  expect(play.leads).toEqual([16, 0, 0]);
  await join();
  expect(play.leads).toEqual([8, 8, 0]);
});

test("a requested failover waits for the follower to join the set, but an eviction of the leaders does not", async () => {
  const { play } = await startWithAwaitedFollower();
  expect(await play.post("/v1/nodes/demo-nodes-0/failover")).toMatchObject({ moved: 0, left: 16 });
  await play.post("/v1/nodes/demo-nodes-0/hand-over", { isRelieved: true });
  await play.pass(3000);
  expect(play.leads).toEqual([0, 16, 0]);
});
