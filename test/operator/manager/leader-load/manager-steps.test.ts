/** Tests leader balancing by load in a leading manager, with scripted nodes. */

import { describe, expect, test } from "vitest";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { GRANT_MS } from "../../../../node/meta/lease-rules.ts";
import { leaderNodeOf } from "../../../../operator/manager/core/slot-changes.ts";
import { WINDOW_MS } from "../../../../operator/manager/leader-load/core/load-history.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

/** The longest heartbeat interval at which a node still counts as alive. Fewer heartbeats make the simulation faster. */
const HEARTBEAT_MS = 1667;
/** The time for one balancing step: one measurement window, plus a margin for its last sample and the hand-over. */
const STEP_MS = WINDOW_MS + 50_000;

/** Starts three nodes. The first node leads two busy slots. */
async function start(table: Partial<TableSpec> = {}) {
  const play = await ScriptedNodes.onMachines(["a", "b", "c"], { slots: 8, replicas: 3, ...table });
  play.stepMs = HEARTBEAT_MS;
  const hot = play.slots.flatMap((slot, i) => (leaderNodeOf(slot) === play.node(0).nodeId ? i : [])).slice(0, 2);
  play.percentOf = (slot) => (hot.includes(slot) ? 35 : 0);
  const leaders = () => hot.map((index) => play.slots.map(leaderNodeOf)[index]);
  return { play, hot, leaders, areApart: () => new Set(leaders()).size === 2 };
}

const eventsOf = (play: ScriptedNodes) =>
  play.session.insight.timeline.list()?.flatMap(({ kind, text }) => (kind === "LoadSpread" ? text : []));

const putCluster = (play: ScriptedNodes, rebalance: "Automatic" | "Manual") =>
  play.session.putCluster({
    owner: "o",
    generation: 2,
    spec: { nodes: 3, adminPasswordHashes: [], placement: { rebalance, maxConcurrentMoves: 2, bandwidthMiBps: 50 } },
  });

test.each([
  ["an asynchronous", {}],
  ["a consistent", { consistency: "Consistent" } as const],
])(
  "two busy slots on one node get different leaders, and keep them under a new manager: %s table",
  async (_, table) => {
    const { play, hot, leaders, areApart } = await start(table);
    play.check = () => expect(play.session.mover.summary?.isBalanced).not.toBe(false);
    await play.pass(WINDOW_MS);
    expect(areApart()).toBe(false);
    await play.pass(STEP_MS - WINDOW_MS);
    expect([areApart(), play.leads.toSorted()]).toEqual([true, [2, 3, 3]]);
    const figures = "it took 35 % of a thread in the last five minutes, all leaders on demo-nodes-0 took 70 %";
    const event = new RegExp(
      `^demo-nodes-0 hands over slot (${hot.join("|")}) of table t to demo-nodes-[12]: ${figures}`,
    );
    const placed = leaders();
    await play.elect();
    await play.pass(60_000);
    expect([leaders(), eventsOf(play)]).toEqual([placed, [expect.stringMatching(event)]]);
  },
);

test("Together tables move as a whole, and balancing by slot count does not undo balancing by load", async () => {
  const play = await ScriptedNodes.onMachines(["a", "b"], { slots: 16, leaders: "Together" });
  play.stepMs = HEARTBEAT_MS;
  for (const name of ["u", "v"])
    await play.session.putTable(name, {
      owner: "o",
      generation: 1,
      spec: tableSpec({ slots: 2, leaders: "Together" }),
    });
  play.percentOf = (slot, table) => (slot === 0 && table !== "t" ? 40 : 0);
  await play.pass(20_000);
  expect(play.leads.toSorted((a, b) => a - b)).toEqual([4, 16]);
  await play.pass(STEP_MS + 60_000);
  expect(play.leads.toSorted((a, b) => a - b)).toEqual([2, 18]);
  expect(eventsOf(play)).toEqual([expect.stringMatching(/ hands over table [uv] to /)]);
});

test("a peer that answers late once a minute does not restart the load measurement window", async () => {
  const { play, areApart } = await start();
  const [witness, late] = [play.node(1), play.node(2)];
  for (let passedMs = 0; passedMs < STEP_MS + 60_000; passedMs += 60_000) {
    await play.pass(50_000);
    for (let count = 0; count < 6; count++) {
      witness.cutFrom.add(late);
      witness.heardMs.set(late.nodeId, play.session.clock.monotonicMs() + HEARTBEAT_MS - GRANT_MS - 1);
      await play.pass(HEARTBEAT_MS);
    }
    witness.cutFrom.clear();
  }
  expect(areApart()).toBe(true);
});

describe("no leader is moved because of load", () => {
  test("with `rebalance: Manual`, or if every other node is unfit or has had its leaders evicted", async () => {
    const manual = await start();
    await putCluster(manual.play, "Manual");
    const alone = await start();
    await alone.play.post("/v1/nodes/demo-nodes-1/hand-over");
    alone.play.node(2).health = { disk: { state: "Full", sizeBytes: 1e10, availableBytes: 1e8 } };
    for (const { play, areApart } of [manual, alone]) {
      await play.pass(STEP_MS);
      expect([areApart(), play.state.settings.loadMarks]).toEqual([false, undefined]);
    }
  });

  test("after a node restart, until the load has been measured for a full window", async () => {
    const { play, areApart } = await start();
    await play.pass(WINDOW_MS - 60_000);
    await play.restart(2);
    play.node(2).isStarting = false;
    await play.pass(WINDOW_MS);
    expect(play.state.settings.loadMarks).toBeUndefined();
    await play.pass(STEP_MS - WINDOW_MS);
    expect(areApart()).toBe(true);
  });
});

test("a leader that was moved because of load stays on its node during a scale-out, and `rebalance: Manual` unpins it", async () => {
  const { play } = await start();
  await play.pass(STEP_MS);
  const [mark] = play.state.settings.loadMarks ?? [];
  const { isPinned } = play.session.mover.viewOf(play.state);
  expect(mark && [mark.to, mark.from].map((node) => isPinned(mark.table, mark.slot ?? 0, node))).toEqual([true, false]);
  await play.join();
  await play.pass(90_000);
  expect([play.holds, play.session.mover.summary?.isBalanced]).toEqual([[6, 6, 6, 6], true]);
  expect(play.slots.map(leaderNodeOf)[mark?.slot ?? 0]).toBe(mark?.to);
  await putCluster(play, "Manual");
  expect(play.state.settings.loadMarks).toBeUndefined();
});
