/** Tests how the manager treats followers that report a replay backlog. */

import { describe, expect, test } from "vitest";
import { REPLICA_CATCHING_UP, type StatusReply, type TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { STEADY_MS } from "../../../../operator/manager/failover/core/leader-spread.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const LONG_MS = 60_000;
const FULL = { disk: { state: "Full", sizeBytes: 1e10, availableBytes: 1e8 } };

/**
 * Starts three nodes that each hold every slot. Node `leader` leads some slots.
 * Node `slow` has a long replay backlog in the slots that it follows, and node `prompt` has none.
 */
async function start(table: Partial<TableSpec> = {}) {
  const play = await ScriptedNodes.onMachines(["a", "b", "c"], { replicas: 3, ...table });
  const leader = play.leads.findIndex((count) => count > 0);
  const [slow, prompt] = [(leader + 1) % 3, (leader + 2) % 3];
  play.node(slow).replayMs = LONG_MS;
  await play.pass(100);
  const before = play.leads;
  /** Waits until `leader` leads no slots, and returns how many slots `slow` and `prompt` have each taken over. */
  const awaitGains = async () => {
    for (let ms = 0; ms < 5000 && play.leads[leader] !== 0; ms += 50) await play.pass(50);
    return [slow, prompt].map((node) => Number(play.leads[node]) - Number(before[node]));
  };
  const status = async () => (await play.get("/v1/status")) as StatusReply;
  return { play, leader, slow, prompt, led: before[leader], awaitGains, status };
}

describe.each<[string, Partial<TableSpec>]>([
  ["Spread", {}],
  ["Together", { leaders: "Together" }],
])("a failover in a %s table", (_, table) => {
  test("prefers the follower without a backlog to the one with the longer log", async () => {
    const { play, leader, slow, led, awaitGains } = await start(table);
    play.node(slow).index++;
    play.node(leader).pulse = "gone";
    expect(await awaitGains()).toEqual([0, led]);
  });

  test("prefers the shorter of two backlogs", async () => {
    const { play, leader, prompt, led, awaitGains } = await start(table);
    play.node(prompt).replayMs = LONG_MS / 2;
    play.node(leader).pulse = "gone";
    expect(await awaitGains()).toEqual([0, led]);
  });

  test("still promotes a follower with a backlog if no other is eligible", async () => {
    const { play, leader, prompt, led, awaitGains } = await start({ ...table, replication: "Asynchronous" });
    play.node(prompt).followerState = REPLICA_CATCHING_UP;
    play.node(leader).pulse = "gone";
    expect(await awaitGains()).toEqual([led, 0]);
  });

  test("still promotes a set member with a backlog if the other member is suspect", async () => {
    const { play, leader, prompt, led, awaitGains } = await start(table);
    for (const { id } of play.slots.flatMap(({ replicas }) => replicas)) play.node(prompt).restored.add(id);
    play.node(leader).pulse = "gone";
    expect(await awaitGains()).toEqual([led, 0]);
  });
});

/**
 * Starts five nodes with one slot of three replicas.
 * With two spare nodes, a failover needs neither a confirmation from both followers nor a link between them.
 */
async function startWithSpares() {
  const play = await ScriptedNodes.start(5, { replicas: 3, slots: 1 });
  const [leader = 0, slow = 0, prompt = 0] = (play.slots[0]?.replicas ?? []).map(({ node }) =>
    play.leads.findIndex((_, number) => play.node(number).nodeId === node),
  );
  Object.assign(play.node(slow), { replayMs: LONG_MS, index: 11 });
  return { play, leader, slow, prompt };
}

test("a failover waits for the prompt follower to confirm the revocation, but only while the other has a backlog", async () => {
  const { play, leader, slow, prompt } = await startWithSpares();
  play.node(prompt).writesTopology = false;
  play.node(leader).pulse = "gone";
  await play.pass(3000);
  expect(play.leads[leader]).toBe(1);
  play.node(slow).replayMs = undefined;
  await play.pass(200);
  expect(play.leads[slow]).toBe(1);
});

test("a failover keeps the longer log if the prompt follower could not fetch from it", async () => {
  const { play, leader, slow, prompt } = await startWithSpares();
  play.cut(slow, prompt);
  await play.pass(1000);
  play.node(leader).pulse = "gone";
  await play.pass(3000);
  expect(play.leads[slow]).toBe(1);
});

test("a follower with a full disk gains nothing from having no backlog", async () => {
  const { play, leader, prompt } = await start({ leaders: "Together" });
  play.node(prompt).health = FULL;
  play.node(leader).pulse = "gone";
  await play.pass(3000);
  expect([play.leads[leader], play.leads[prompt]]).toEqual([0, 0]);
});

describe.each<[string, Partial<TableSpec>]>([
  ["an asynchronous", {}],
  ["a Together", { leaders: "Together" }],
  ["a consistent", { consistency: "Consistent" }],
])("hand-overs in %s table", (_, table) => {
  test("go to the prompt follower, and leader balancing waits until the other has caught up", async () => {
    const { play, leader, slow, led, awaitGains } = await start(table);
    await play.post(`/v1/nodes/demo-nodes-${leader}/hand-over`, { isRelieved: true });
    expect(await awaitGains()).toEqual([0, led]);
    const before = play.leads;
    await play.pass(STEADY_MS);
    expect(play.leads).toEqual(before);
    play.node(slow).replayMs = undefined;
    await play.pass(2000);
    expect(play.leads[slow]).toBe(table.leaders ? 0 : 8);
  });

  test.each(["SIGTERM", "a full disk"])(
    "begin at once after %s, even if every follower has a backlog",
    async (cause) => {
      const { play, leader, prompt, led, awaitGains } = await start(table);
      play.node(prompt).replayMs = LONG_MS / 2;
      await play.pass(100);
      if (cause === "SIGTERM") await play.post(`/v1/nodes/demo-nodes-${leader}/hand-over`, { isRelieved: true });
      else play.node(leader).health = FULL;
      expect(await awaitGains()).toEqual([0, led]);
    },
  );
});

test("a stopping node waits only for successors that can catch up within its 15 s", async () => {
  const { play, leader, prompt, led } = await start();
  const relieve = () => play.post(`/v1/nodes/demo-nodes-${leader}/hand-over`, { isRelieved: true });
  play.node(leader).stepsDown = false;
  play.node(prompt).replayMs = 10_000;
  await play.pass(100);
  expect(await relieve()).toMatchObject({ pending: led, kept: 0 });
  play.node(prompt).replayMs = 20_000;
  await play.pass(100);
  expect(await relieve()).toMatchObject({ pending: 0, kept: led });
});

test("a stopping node waits for a successor whose replay has only paused for a moment", async () => {
  const { play, leader, prompt, led } = await start();
  play.node(leader).stepsDown = false;
  Object.assign(play.node(prompt), { replayMs: 20_000, backlogAgeMs: 1000 });
  await play.pass(100);
  const reply = await play.post(`/v1/nodes/demo-nodes-${leader}/hand-over`, { isRelieved: true });
  expect(reply).toMatchObject({ pending: led, kept: 0 });
});

test("`pika failover --to` a follower with a long backlog moves nothing, and says why", async () => {
  const { play, leader, slow } = await start();
  expect(await play.post(`/v1/nodes/demo-nodes-${leader}/failover`, { to: play.node(slow).nodeId })).toMatchObject({
    moved: 0,
    reason: expect.stringContaining("replay backlog"),
  });
});

test("a restarted leader keeps its slots if its followers have a backlog", async () => {
  const { play, leader, prompt, led } = await start();
  play.node(prompt).replayMs = LONG_MS;
  await play.pass(100);
  await play.restart(leader);
  await play.pass(1500);
  expect(play.leads[leader]).toBe(led);
});

test("the status shows a backlog, and says when no follower is ready, but counts no slot as under-replicated", async () => {
  const { play, slow, prompt, led, status } = await start({ leaders: "Together" });
  const warnings = async () => (await status()).findings?.filter(({ severity }) => severity !== "info");
  expect(await warnings()).toMatchObject([
    {
      reason: "ReplayBacklog",
      text: `demo-nodes-${slow} has not applied all the log entries that it has received for table t`,
      figures: ["16,000 entries in 16 slots; the oldest arrived 20 s ago, and the replay needs about 60 s"],
    },
  ]);
  play.node(prompt).replayMs = LONG_MS;
  await play.pass(100);
  expect((await warnings())?.[0]).toMatchObject({ reason: "NoFollowerReady", slots: led, tables: ["t"] });
  expect(await status()).toMatchObject({ isReady: true, slots: { underReplicated: 0 } });
  for (const node of [slow, prompt]) play.node(node).replayMs = 5000;
  await play.pass(100);
  expect(await warnings()).toEqual([]);
});

test("followers that run and are out of sync are not ready either, once they have had time to catch up", async () => {
  const { play, prompt, status } = await start({ leaders: "Together" });
  const reasons = async () => (await status()).findings?.map(({ reason }) => reason);
  play.node(prompt).followerState = REPLICA_CATCHING_UP;
  await play.pass(100);
  expect(await reasons()).toContain("NoFollowerReady");
  play.node((prompt + 2) % 3).followerState = REPLICA_CATCHING_UP;
  await play.pass(100);
  expect(await reasons()).not.toContain("NoFollowerReady");
  await play.pass(30_000);
  expect(await reasons()).toContain("NoFollowerReady");
});

test("restart-safety names the slots whose successors all need over 5 s, and stays safe", async () => {
  const { play, leader, prompt, led } = await start();
  const ask = () => play.get(`/v1/nodes/demo-nodes-${leader}/restart-safety`);
  expect(await ask()).toEqual({ isSafe: true, blockers: [], blockerCount: 0 });
  play.node(prompt).replayMs = 6000;
  await play.pass(100);
  expect(await ask()).toMatchObject({ isSafe: true, slowSuccessors: { slots: led, replayMs: 6000 } });
});
