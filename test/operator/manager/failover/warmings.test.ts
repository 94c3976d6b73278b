/** Tests how the leading manager delays a planned hand-over while the slot's leader warms its successor's cache. */

import { describe, expect, test } from "vitest";
import type { HandOverReply } from "../../../../node/meta/api/leadership-api.ts";
import { REPLICA_CATCHING_UP, type TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { DEFAULT_PLACEMENT } from "../../../../node/meta/api/moves-api.ts";
import { WARMING_LIMIT_MS } from "../../../../node/meta/api/warming-api.ts";
import { leaderNodeOf } from "../../../../operator/manager/core/slot-changes.ts";
import { STEADY_MS } from "../../../../operator/manager/failover/core/leader-spread.ts";
import { WINDOW_MS } from "../../../../operator/manager/leader-load/core/load-history.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";

const RUNNING = () => ({ percent: 40, sentBytes: 1000, isDone: false });
const DONE = () => ({ percent: 100, sentBytes: 2500, isDone: true });
const NODES = [0, 1, 2];
const TOGETHER = { leaders: "Together" } as const;
const KINDS: [string, Partial<TableSpec>][] = [
  ["an asynchronous", {}],
  ["a consistent", { consistency: "Consistent" }],
  ["a Together", TOGETHER],
];

/** Starts three nodes whose cache warmings run until the test ends them. Node 0 leads some slots. */
async function start(table: Partial<TableSpec> = {}) {
  const play = await ScriptedNodes.onMachines(["a", "b", "c"], { slots: 8, replicas: 3, ...table });
  play.stepMs = 500;
  for (const number of NODES) play.node(number).warming = RUNNING;
  await play.pass(STEADY_MS);
  expect([play.leads[0] !== 0, ordersOf(play)]).toEqual([true, []]);
  return play;
}

const ordersOf = (play: ScriptedNodes) =>
  NODES.flatMap((number) => play.node(number).orders.map(({ id, to, slots }) => ({ id, to, slots })));
const numberOf = (play: ScriptedNodes, id: string | undefined) => NODES.findIndex((n) => play.node(n).nodeId === id);
const handOver = (play: ScriptedNodes, body: object = { warmingMs: WARMING_LIMIT_MS }) =>
  play.post("/v1/nodes/demo-nodes-0/hand-over", body) as Promise<HandOverReply>;

/** Advances the clock until `isReached` returns true, and returns the elapsed time in ms. */
async function measure(play: ScriptedNodes, isReached: () => boolean): Promise<number> {
  const startMs = play.clock.monotonicMs();
  while (!isReached()) {
    expect(play.clock.monotonicMs() - startMs).toBeLessThan(2 * WINDOW_MS);
    await play.pass(play.stepMs);
  }
  return play.clock.monotonicMs() - startMs;
}

async function expectEvictedAfter(play: ScriptedNodes, waitMs: number): Promise<void> {
  const tookMs = await measure(play, () => play.leads[0] === 0);
  expect(tookMs).toBeGreaterThanOrEqual(waitMs - 500);
  expect(tookMs).toBeLessThanOrEqual(waitMs + 2000);
}

/** Checks that no leader changes while the ordered warmings run, and that the warmed nodes take over the slots afterwards. */
async function expectWarmedFirst(play: ScriptedNodes): Promise<void> {
  await play.pass(play.stepMs);
  const [orders, { epoch }] = [ordersOf(play), play.state];
  expect(orders).not.toEqual([]);
  await play.pass(15_000);
  expect([ordersOf(play), play.state.epoch]).toEqual([orders, epoch]);
  const warmed = orders.flatMap(({ to, slots }) => slots.flatMap(([, all]) => all.map((index) => ({ index, to }))));
  const hasArrived = ({ index, to }: (typeof warmed)[number]) => play.slots.map(leaderNodeOf)[index] === to;
  expect(warmed.filter(hasArrived)).toEqual([]);
  for (const number of NODES) play.node(number).warming = DONE;
  expect(await measure(play, () => warmed.every(hasArrived))).toBeLessThanOrEqual(4 * play.stepMs);
}

describe.each(KINDS)("%s table", (_, table) => {
  test("an evicted leader warms its successors first, and reports the progress", async () => {
    const play = await start(table);
    const pending = play.leads[0];
    expect(await handOver(play)).toMatchObject({ pending, kept: 0, warming: { percent: 0, sentBytes: 0 } });
    await play.pass(1000);
    const targets = ordersOf(play).map(({ to }) => to);
    expect(targets).toEqual([...new Set(targets)]);
    expect((await handOver(play)).warming).toEqual({ percent: 40, sentBytes: 1000 * targets.length });
    await expectWarmedFirst(play);
    const reply = await handOver(play);
    expect([reply.pending, reply.warming, play.leads[0]]).toEqual([0, undefined, 0]);
  });

  test("pika failover overrides a warming", async () => {
    const play = await start(table);
    const moved = play.leads[0];
    await handOver(play);
    expect(await play.post("/v1/nodes/demo-nodes-0/failover")).toMatchObject({ moved, left: 0 });
    await play.pass(1000);
    expect(play.node(0).orders).toEqual([]);
  });

  test("a drain warms before its moves hand over", async () => {
    const play = await start({ ...table, slots: 1, replicas: table.consistency ? 3 : 2 });
    if (table.consistency) await play.join();
    if (table.consistency) play.node(3).warming = RUNNING;
    await play.pass(2000);
    await play.post("/v1/nodes/demo-nodes-0/drain", { owner: "o", isDraining: true });
    await measure(play, () => ordersOf(play).length > 0);
    await play.pass(20_000);
    expect([play.leads[0], play.session.mover.summary]).toMatchObject([1, { running: 1, isBalanced: false }]);
    play.node(0).warming = DONE;
    expect(await measure(play, () => play.holds[0] === 0)).toBeLessThan(6000);
  });
});

describe("the time limit", () => {
  test.each([
    ["a stopping node", { warmingMs: 5000, startId: "5".repeat(32) }, 5000],
    ["a request without a limit", {}, 10_000],
    ["a request without time", { warmingMs: 0 }, 0],
    ["a request for an hour", { warmingMs: 3_600_000 }, WARMING_LIMIT_MS],
  ])("of %s is not extended by repeating it", async (_, body, limitMs) => {
    const play = await start();
    await handOver(play, body);
    await play.pass(limitMs / 2);
    await handOver(play, body);
    await expectEvictedAfter(play, limitMs / 2);
  });

  test("is shortened by a later request, but not by one of an earlier process", async () => {
    const play = await start();
    await handOver(play);
    await handOver(play, { warmingMs: 0, startId: "4".repeat(32) });
    await handOver(play, { warmingMs: 5000 });
    await expectEvictedAfter(play, 5000);
  });

  test("is forgotten with the orders when the eviction is undone", async () => {
    const play = await start();
    const { assignments } = play.state;
    await handOver(play, { warmingMs: 3000 });
    await play.pass(1000);
    await handOver(play, { isRelieved: false });
    await play.pass(5000);
    expect(ordersOf(play)).toEqual([]);
    expect(play.state.assignments).toBe(assignments);
    await handOver(play, { warmingMs: 8000 });
    await expectEvictedAfter(play, 8000);
  });

  test("is forgotten if the eviction was long ago", async () => {
    const play = await start();
    play.stepMs = 1500;
    for (const number of [1, 2]) play.node(number).followerState = REPLICA_CATCHING_UP;
    await play.pass(1500);
    await handOver(play, { warmingMs: 5000 });
    await play.pass(310_000);
    for (const number of [1, 2]) play.node(number).followerState = undefined;
    await measure(play, () => ordersOf(play).length > 0);
    await expectWarmedFirst(play);
  });

  test("is inherited by the next choice if the warmed follower falls behind", async () => {
    const play = await start(TOGETHER);
    await play.session.change((state) => {
      const nodes = new Map(
        [...state.nodes].map(([id, one]) => [
          id,
          numberOf(play, id) === 0 ? { ...one, isRelieved: true as const } : one,
        ]),
      );
      return { ...state, nodes };
    });
    const targets: number[] = [];
    for (let round = 0; round < 3; round++) {
      await play.pass(15_000);
      targets.push(numberOf(play, play.node(0).orders[0]?.to));
      for (const number of [1, 2])
        play.node(number).followerState = number === targets.at(-1) ? REPLICA_CATCHING_UP : undefined;
    }
    expect([targets[0] === targets[1], targets[0] === targets[2]]).toEqual([false, true]);
    await expectEvictedAfter(play, WARMING_LIMIT_MS - 45_000);
  });

  test("is 5 s for a Together table that has several leaders", async () => {
    const play = await start();
    await play.session.putTable("t", {
      owner: "o",
      generation: 2,
      spec: tableSpec({ slots: 8, replicas: 3, ...TOGETHER }),
    });
    await play.pass(4000);
    expect([ordersOf(play).length, play.leads.includes(8)]).toEqual([2, false]);
    expect(await measure(play, () => play.leads.includes(8))).toBeLessThanOrEqual(2000);
  });

  test("of a hand-over begins only after the warming", async () => {
    const play = await start();
    play.node(0).stepsDown = false;
    const terms = play.slots.map(({ term }) => term);
    await handOver(play, { warmingMs: 20_000 });
    await play.pass(28_000);
    expect(play.slots.map(({ term }) => term)).toEqual(terms);
    expect(play.slots.filter(({ successor }) => successor !== undefined)).toHaveLength(Number(play.leads[0]));
  });
});

describe("a hand-over does not wait", () => {
  const FAULTS = [
    ["a full disk", { disk: { state: "Full", sizeBytes: 1e10, availableBytes: 1e8 } }],
    ["a slow disk", { diskSpeed: { isPrompt: true, isSlow: true } }],
  ] as const;

  test.each(FAULTS)("if the leader has %s", async (_, health) => {
    const play = await start();
    play.node(0).health = health;
    play.check = () => expect(play.node(0).orders).toEqual([]);
    await expectEvictedAfter(play, 0);
  });

  test.each(FAULTS)("any longer if the leader gets %s, and goes to the warmed node", async (_, health) => {
    const play = await start(TOGETHER);
    await handOver(play);
    await play.pass(2000);
    const target = numberOf(play, play.node(0).orders[0]?.to);
    play.node(0).health = health;
    await expectEvictedAfter(play, 0);
    expect(play.leads[target]).toBe(8);
  });

  test.each([
    ["the leader", [0]],
    ["the successor", [1, 2]],
  ])("if %s knows no warming", async (_, numbers) => {
    const play = await start();
    for (const number of numbers) play.node(number).warming = undefined;
    await play.pass(500);
    expect((await handOver(play)).warming).toBeUndefined();
    await expectEvictedAfter(play, 0);
  });

  test("for a warmed follower with a long replay ahead, if another could serve at once", async () => {
    const play = await start(TOGETHER);
    await handOver(play, { warmingMs: 5000 });
    await play.pass(1000);
    const target = numberOf(play, play.node(0).orders[0]?.to);
    play.node(target).replayMs = 30_000;
    await expectEvictedAfter(play, 4000);
    expect(play.leads[3 - target]).toBe(8);
  });

  test("if the leader is replaying", async () => {
    const play = await start(TOGETHER);
    play.node(0).leaderReplayMs = 3000;
    await play.pass(500);
    expect((await handOver(play)).warming).toBeUndefined();
    await expectEvictedAfter(play, 0);
  });

  test("for the next periodic pass once the leader reports that it is done", async () => {
    const play = await start();
    await handOver(play);
    await play.pass(1000);
    play.stepMs = 1;
    play.node(0).warming = DONE;
    expect(await measure(play, () => play.leads[0] === 0)).toBeLessThan(5);
  });
});

describe("a follower that falls behind for a moment", () => {
  async function startWarming(warmingMs: number) {
    const play = await start(TOGETHER);
    await handOver(play, { warmingMs });
    await play.pass(1000);
    const orders = ordersOf(play);
    return { play, orders, target: play.node(numberOf(play, orders[0]?.to)) };
  }

  test("keeps its warming, and is named only when it is in sync again", async () => {
    const { play, orders, target } = await startWarming(WARMING_LIMIT_MS);
    for (const warming of [RUNNING, RUNNING, DONE]) {
      await play.pass(2000);
      target.followerState = REPLICA_CATCHING_UP;
      await play.pass(play.stepMs);
      play.node(0).warming = warming;
      await play.pass(1500);
      expect([ordersOf(play), play.slots.filter(({ successor }) => successor !== undefined)]).toEqual([orders, []]);
      target.followerState = undefined;
    }
    await expectEvictedAfter(play, 0);
    expect(play.leads[numberOf(play, target.nodeId)]).toBe(8);
  });

  test("does not delay a hand-over beyond its deadline", async () => {
    const { play, target } = await startWarming(2000);
    target.followerState = REPLICA_CATCHING_UP;
    expect(await measure(play, () => play.leads[0] === 0)).toBeLessThan(3000);
    expect(play.leads[numberOf(play, target.nodeId)]).toBe(0);
  });
});

test("the progress does not go back when one of two orders ends", async () => {
  const play = await start();
  await handOver(play);
  play.node(0).warming = ({ to }) => (to === play.node(1).nodeId ? DONE() : RUNNING());
  await play.pass(2000);
  expect([play.node(0).orders.length, (await handOver(play)).warming]).toEqual([1, { percent: 70, sentBytes: 3500 }]);
});

describe("a new manager", () => {
  test("gives new orders", async () => {
    const play = await start();
    await handOver(play);
    await play.pass(1000);
    const ids = ordersOf(play).map(({ id }) => id);
    await play.elect();
    await play.pass(6000);
    expect(ordersOf(play).filter(({ id }) => ids.includes(id))).toEqual([]);
    await expectWarmedFirst(play);
  });

  test("does not give a request without a limit its time again", async () => {
    const play = await start();
    await handOver(play, {});
    await play.pass(9000);
    await play.elect();
    await handOver(play, {});
    await expectEvictedAfter(play, 0);
  });
});

describe("leader balancing", () => {
  /** Restarts node 0, and waits until its peers have begun to warm its cache. */
  async function restart(play: ScriptedNodes): Promise<void> {
    await handOver(play, { warmingMs: 0 });
    await expectEvictedAfter(play, 0);
    await play.restart(0);
    play.node(0).isStarting = false;
    await measure(play, () => ordersOf(play).length > 0);
  }

  test.each(KINDS.slice(0, 2))("warms a restarted node before its slots return: %s table", async (_, table) => {
    const play = await start(table);
    await restart(play);
    await expectWarmedFirst(play);
    await play.pass(2000);
    expect([play.leads.toSorted(), ordersOf(play)]).toEqual([[2, 3, 3], []]);
  });

  test("gives up its warmings when the node restarts again, and later gives them the full time", async () => {
    const play = await start();
    await restart(play);
    await play.pass(30_000);
    await play.restart(0, "7".repeat(32));
    await play.pass(1000);
    expect(ordersOf(play)).toEqual([]);
    play.node(0).isStarting = false;
    expect(await measure(play, () => play.leads[0] !== 0)).toBeGreaterThanOrEqual(STEADY_MS + WARMING_LIMIT_MS);
  });

  test("does not shorten a later eviction with the deadline of an abandoned warming", async () => {
    const play = await start();
    await restart(play);
    const giver = Number(NODES.find((number) => play.node(number).orders.length > 0));
    play.node(0).followerState = REPLICA_CATCHING_UP;
    await play.pass(WARMING_LIMIT_MS);
    const leads = play.leads;
    await play.post(`/v1/nodes/demo-nodes-${giver}/hand-over`, { warmingMs: WARMING_LIMIT_MS });
    await play.pass(5000);
    expect(play.leads).toEqual(leads);
  });

  /** Makes two slots of node 0 busy, and waits until the node warms a successor for one of them. */
  async function loadFirstNode() {
    const play = await start();
    play.stepMs = 1667;
    const hot = play.slots.flatMap((slot, i) => (leaderNodeOf(slot) === play.node(0).nodeId ? i : [])).slice(0, 2);
    play.percentOf = (slot) => (hot.includes(slot) ? 35 : 0);
    await measure(play, () => ordersOf(play).length > 0);
    return { play, hot };
  }

  test("by load warms first", async () => {
    const { play, hot } = await loadFirstNode();
    await expectWarmedFirst(play);
    await play.pass(10_000);
    const leaders = new Set(hot.map((index) => play.slots.map(leaderNodeOf)[index]));
    expect([leaders.size, play.state.settings.loadMarks?.length]).toEqual([2, 1]);
  });

  test("by load drops its warming when rebalancing becomes manual", async () => {
    const { play } = await loadFirstNode();
    const { assignments } = play.state;
    const placement = { ...DEFAULT_PLACEMENT, rebalance: "Manual" } as const;
    await play.session.putCluster({
      owner: "o",
      generation: 2,
      spec: { nodes: 3, adminPasswordHashes: [], placement },
    });
    await play.pass(WARMING_LIMIT_MS + 5000);
    expect([ordersOf(play), play.state.assignments]).toEqual([[], assignments]);
  });
});

describe("a move", () => {
  /** Moves the leading replica of a table's only slot to the node that has none. */
  async function move() {
    const play = await start({ slots: 1, replicas: 2 });
    const to = play.holds.indexOf(0);
    await play.post("/v1/tables/t/slots/0/move", { from: play.node(0).nodeId, to: play.node(to).nodeId });
    await measure(play, () => ordersOf(play).length > 0);
    return play;
  }

  test("warms the successor of its leader", async () => {
    const play = await move();
    await expectWarmedFirst(play);
    await measure(play, () => play.holds[0] === 0);
  });

  test("drops its warming when it is cancelled", async () => {
    const play = await move();
    await play.post("/v1/moves/cancel");
    await play.pass(1000);
    expect(ordersOf(play)).toEqual([]);
    await play.pass(WARMING_LIMIT_MS);
    expect(play.leads[0]).toBe(1);
  });

  test("does not fail for lack of progress while it warms", async () => {
    const play = await move();
    play.stepMs = 1500;
    for (const number of [1, 2]) play.node(number).followerState = REPLICA_CATCHING_UP;
    await play.elect();
    await play.pass(280_000);
    for (const number of [1, 2]) play.node(number).followerState = undefined;
    await measure(play, () => ordersOf(play).length > 0);
    await play.pass(30_000);
    expect(play.clock.wallMs() - Number(play.session.mover.summary?.progressedMs)).toBeLessThan(5000);
    expect(await measure(play, () => play.holds[0] === 0)).toBeLessThan(WARMING_LIMIT_MS);
  });
});

test.each<[string, (play: ScriptedNodes) => Promise<unknown>]>([
  ["its table is deleted", (play) => play.session.deleteTable("t", { owner: "o", generation: 1 })],
  ["its leader restarts", (play) => play.restart(0)],
])("a warming is dropped when %s", async (_, end) => {
  const play = await start();
  await handOver(play);
  await play.pass(1000);
  await end(play);
  await play.pass(1000);
  expect(ordersOf(play)).toEqual([]);
});

test("an order says how much time it has left, also after a request has shortened that", async () => {
  const play = await start();
  await handOver(play);
  await play.pass(10_000);
  expect(play.node(0).orders[0]?.leftMs).toBeCloseTo(50_000, -4);
  await handOver(play, { warmingMs: 5000 });
  await play.pass(1000);
  expect(play.node(0).orders[0]?.leftMs).toBeLessThanOrEqual(5000);
});
