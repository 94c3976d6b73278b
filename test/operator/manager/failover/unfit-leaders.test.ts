/** Tests how the manager treats nodes that report a full disk, a slow disk or a wrong clock. */

import { describe, expect, test } from "vitest";
import type { FitnessReports } from "../../../../node/meta/reports/fitness.ts";
import { STEADY_MS } from "../../../../operator/manager/failover/core/leader-spread.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const FULL = { disk: { state: "Full", sizeBytes: 1e10, availableBytes: 1e8 } };
const FULL_TO_THE_BYTE = { disk: { ...FULL.disk, availableBytes: 0 } };
const AHEAD = { clock: { offsetMs: 600_000, machines: 3, isWrong: true } };
const CONSISTENT = { consistency: "Consistent", replicas: 3 } as const;
const MACHINES = ["a", "b", "c"];

describe.each<[string, FitnessReports]>([
  ["a full disk", FULL],
  ["a wrong clock", AHEAD],
  ["a slow disk", { diskSpeed: { isPrompt: true, isSlow: true } }],
])("a node with %s", (_, health) => {
  test.each([
    ["an asynchronous", {}],
    ["a consistent", CONSISTENT],
    ["a Together", { leaders: "Together" } as const],
  ])("hands over its slots, and leads none until it is healthy again: %s table", async (_, table) => {
    const play = await ScriptedNodes.onMachines(MACHINES, table);
    const before = play.leads;
    play.node(0).health = health;
    await play.pass(1500);
    expect([Number(before[0]) > 0, play.leads[0]]).toEqual([true, 0]);
    await play.pass(STEADY_MS);
    const { assignments } = play.state;
    await play.pass(STEADY_MS);
    expect([play.leads[0], play.state.assignments]).toEqual([0, assignments]);
    play.node(0).health = {};
    await play.pass(2000);
    expect(play.leads.toSorted()).toEqual(before.toSorted());
  });

  test.each([
    ["the same writes", 0, false],
    ["more writes", 1, true],
  ])("is chosen in a failover only if it is ahead of the healthy follower (it has %s)", async (_, more, isChosen) => {
    const play = await ScriptedNodes.start(3, { replicas: 3 });
    play.node(0).health = health;
    await play.pass(1500);
    for (const number of [0, 1]) play.node(number).index += more;
    await play.pass(50);
    play.node(1).pulse = "gone";
    while (play.leads[1] !== 0) await play.pass(50);
    expect(play.leads[0] !== 0).toBe(isChosen);
  });

  test("does not hand a slot to a replica that is being removed, which would hand it back", async () => {
    const play = await ScriptedNodes.start(2, { slots: 1 });
    const leader = play.node(play.leads.indexOf(1));
    await play.session.putTable("t", { owner: "o", generation: 2, spec: tableSpec({ slots: 1, replicas: 1 }) });
    await play.pass(1100);
    const [before] = play.slots;
    expect(before?.move).toBeDefined();
    leader.health = health;
    await play.pass(3000);
    expect(play.slots).toMatchObject([{ term: before?.term, replicas: [{ node: leader.nodeId }] }]);
  });

  test("leads no slot of a new table", async () => {
    const play = await ScriptedNodes.start(3);
    play.node(0).health = health;
    await play.pass(1500);
    await play.session.putTable("u", { owner: "o", generation: 1, spec: tableSpec({ slots: 16 }) });
    expect([play.slots.length, play.leads[0]]).toEqual([32, 0]);
  });

  test("is refused as the target of `pika failover`, with the reason", async () => {
    const play = await ScriptedNodes.start(3, { replicas: 3 });
    play.node(0).health = health;
    await play.pass(1500);
    expect(await play.post("/v1/nodes/demo-nodes-1/failover", { to: play.node(0).nodeId })).toMatchObject({
      moved: 0,
      reason: expect.stringContaining("a full disk or a wrong clock"),
    });
  });

  test.each([
    [3, false],
    [2, true],
  ])(
    "takes over a slot in a hand-over only if that slot has no healthy follower: %i replicas",
    async (replicas, isNeeded) => {
      const play = await ScriptedNodes.start(3, { replicas });
      play.node(0).health = health;
      await play.pass(1500);
      await play.post("/v1/nodes/demo-nodes-1/hand-over");
      await play.pass(1500);
      expect([play.leads[1], play.leads[0] !== 0]).toEqual([0, isNeeded]);
    },
  );
});

test.each<[string, FitnessReports[], object]>([
  ["all disks are full", [FULL, FULL, FULL], {}],
  ["one node's disk is full and the other nodes have wrong clocks", [FULL, AHEAD, AHEAD], {}],
  ["a clock looks wrong, but only two machines were compared", [{ clock: { ...AHEAD.clock, machines: 2 } }], {}],
  ["a disk is low on space but not full", [{ disk: { ...FULL.disk, state: "Low" } }], {}],
  ["a majority of voters has no disk space to persist a vote", [FULL_TO_THE_BYTE, FULL_TO_THE_BYTE], CONSISTENT],
])("no leader changes when %s", async (_, healths, table) => {
  const play = await ScriptedNodes.onMachines(MACHINES, table);
  await play.pass(STEADY_MS);
  const { assignments } = play.state;
  for (const [number, health] of healths.entries()) play.node(number).health = health;
  await play.pass(STEADY_MS);
  expect(play.state.assignments).toBe(assignments);
});

test("a hand-over that the unfit leader never finishes is not tried again at once", async () => {
  const play = await ScriptedNodes.start(2);
  Object.assign(play.node(0), { health: { disk: { ...FULL.disk, state: "WriteFailed" } }, stepsDown: false });
  await play.pass(1000);
  expect(play.slots.filter(({ successor }) => successor)).toHaveLength(8);
  await play.pass(11_000);
  expect(play.slots.filter(({ successor }) => successor)).toEqual([]);
});
