/** Tests how the manager treats nodes with a stalled or slow disk. unfit-leaders.test.ts has the cases that all faults share. */

import { describe, expect, test } from "vitest";
import type { ClusterSpec } from "../../../../node/meta/api/manager-api.ts";
import type { DiskSpeed } from "../../../../node/meta/reports/disk-speed.ts";
import { STEADY_MS } from "../../../../operator/manager/failover/core/leader-spread.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const PROMPT = { isPrompt: true };
const LATE = { isPrompt: false };
const SLOW = { isPrompt: true, isSlow: true };
const STALLED = { isPrompt: false, stalledMs: 5000, stallCount: 1 };
const RECOVERED = { isPrompt: true, stallCount: 1 };

async function start(speeds: readonly (DiskSpeed | undefined)[], cluster: Partial<ClusterSpec> = {}) {
  const play = await ScriptedNodes.start(3, { replicas: 3 }, cluster);
  const before = play.leads;
  for (const [number, diskSpeed] of speeds.entries()) play.node(number).health = { diskSpeed };
  return { play, before };
}

describe.each([
  ["blocks its thread", { pulse: "stalled" }],
  ["holds its background calls", { health: { diskSpeed: STALLED } }],
])("a leader whose disk %s", (_, stall) => {
  const stallDisk = async (play: ScriptedNodes, number: number) => {
    Object.assign(play.node(number), stall);
    await play.pass(5000);
  };
  const recover = async (play: ScriptedNodes, diskSpeed: DiskSpeed) => {
    Object.assign(play.node(0), { pulse: "running", health: { diskSpeed } });
    await play.pass(STEADY_MS + 3000);
  };

  test("loses its slots to prompt followers only, and gets none back while it reports the stall", async () => {
    const { play, before } = await start([PROMPT, { ...LATE, stallCount: 1 }, PROMPT]);
    await stallDisk(play, 0);
    expect(play.leads.slice(0, 2)).toEqual([0, before[1]]);
    await recover(play, RECOVERED);
    expect(play.leads[0]).toBe(0);
    await recover(play, PROMPT);
    expect(play.leads[0]).toBeGreaterThan(0);
  });

  test.each<[string, (DiskSpeed | undefined)[], Partial<ClusterSpec>]>([
    ["no follower is prompt", [LATE, LATE], {}],
    ["the followers do not report their disks", [undefined, undefined], {}],
    ["another disk is stalled", [STALLED, PROMPT], {}],
    ["failovers are manual", [PROMPT, PROMPT], { failover: { mode: "Manual", detectionSeconds: 2 } }],
    ["the detection time is longer", [PROMPT, PROMPT], { failover: { mode: "Automatic", detectionSeconds: 20 } }],
  ])("keeps its slots and its lease if %s", async (_, followers, cluster) => {
    const { play, before } = await start([PROMPT, ...followers], cluster);
    play.check = () => expect(play.isBarred(0)).toBe(false);
    await stallDisk(play, 0);
    expect(play.leads[0]).toBeGreaterThanOrEqual(Number(before[0]));
  });

  test.each([
    ["this", PROMPT],
    ["an earlier", RECOVERED],
  ])("keeps its slots if %s manager has just replaced another node for a stall", async (manager, speed) => {
    const { play } = await start([PROMPT, PROMPT, PROMPT]);
    await stallDisk(play, 0);
    if (manager !== "this") await play.elect();
    await recover(play, speed);
    const before = play.leads;
    await stallDisk(play, 1);
    expect(play.leads).toEqual(before);
  });
});

test("nothing moves while two disks are slow, and a finding names each", async () => {
  const { play, before } = await start([SLOW, SLOW, PROMPT]);
  await play.pass(STEADY_MS + 3000);
  expect(play.leads).toEqual(before);
  expect(await play.get("/v1/status")).toMatchObject({
    findings: expect.arrayContaining(
      [0, 1].map((number) => expect.objectContaining({ reason: "DiskSlow", nodes: [`demo-nodes-${number}`] })),
    ),
  });
});

test("a slow disk keeps its slots while its followers' calls are late too", async () => {
  const { play, before } = await start([SLOW, LATE, LATE]);
  await play.pass(5000);
  expect(play.leads).toEqual(before);
});

test.each([
  ["no other fault", {}],
  ["little space", { disk: { state: "Full", sizeBytes: 1e10, availableBytes: 1e8 } }],
  ["a wrong clock", { clock: { offsetMs: 600_000, machines: 3, isWrong: true } }],
] as const)("a hand-over from a slow disk may take half a minute, on a node with %s", async (_, health) => {
  const { play } = await start([SLOW, PROMPT, PROMPT]);
  play.node(0).health = { diskSpeed: SLOW, ...health };
  play.node(0).stepsDown = false;
  await play.pass(30_000);
  play.node(0).stepsDown = true;
  await play.pass(1500);
  expect(play.leads[0]).toBe(0);
});

test("a node with a full disk hands its slots even to slow disks", async () => {
  const { play } = await start([PROMPT, SLOW, SLOW]);
  play.node(0).health = { disk: { state: "Full", sizeBytes: 1e10, availableBytes: 1e8 } };
  await play.pass(5000);
  expect(play.leads[0]).toBe(0);
});

test("a background stall of 30 s costs a leader its slots, although another disk is slow", async () => {
  const { play } = await start([STALLED, SLOW, PROMPT]);
  await play.pass(5000);
  expect(play.leads[0]).toBeGreaterThan(0);
  play.node(0).health = { diskSpeed: { ...STALLED, stalledMs: 30_000 } };
  await play.pass(5000);
  expect(play.leads[0]).toBe(0);
});

test("a healthy node gets its share of the leaders from nodes whose disks have stalled", async () => {
  const { play } = await start([SLOW, RECOVERED, RECOVERED]);
  await play.pass(5000);
  expect(play.leads[0]).toBe(0);
  play.node(0).health = { diskSpeed: PROMPT };
  await play.pass(STEADY_MS + 3000);
  expect(play.leads[0]).toBeGreaterThan(0);
});

describe("a hung leader that keeps a slot with one replica", () => {
  const HUNG = { ...STALLED, stalledMs: 30_000 };

  async function startWithHungLeader() {
    const { play } = await start([PROMPT, PROMPT, PROMPT]);
    const spec = tableSpec({ slots: 1, replicas: 1, placement: { nodes: ["demo-nodes-0"] } });
    await play.session.putTable("single", { owner: "o", generation: 1, spec });
    await play.pass(1000);
    play.node(0).health = { diskSpeed: HUNG };
    await play.pass(5000);
    expect(play.leads[0]).toBe(1);
    expect(play.leads[1]).toBeGreaterThan(0);
    return play;
  }

  test.each([
    ["hung", HUNG],
    ["slow", SLOW],
  ])("does not keep the slots of another node on its %s disk", async (_, diskSpeed) => {
    const play = await startWithHungLeader();
    play.node(1).health = { diskSpeed };
    await play.pass(5000);
    expect(play.leads).toEqual([1, 0, 16]);
  });
});

test("a node that stalls again keeps its slots, although it was the last of two to be replaced for a stall", async () => {
  const { play } = await start([{ ...STALLED, stalledMs: 30_000 }, PROMPT, PROMPT]);
  await play.pass(5000);
  play.node(0).health = { diskSpeed: PROMPT };
  play.node(1).health = { diskSpeed: { ...STALLED, stalledMs: 30_000 } };
  await play.pass(5000);
  expect(play.leads[1]).toBe(0);
  play.node(1).health = { diskSpeed: PROMPT };
  await play.pass(STEADY_MS + 3000);
  const before = play.leads;
  expect(before[1]).toBeGreaterThan(0);
  play.node(1).health = { diskSpeed: STALLED };
  await play.pass(5000);
  expect(play.leads).toEqual(before);
});
