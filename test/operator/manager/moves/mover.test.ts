import { describe, expect, test } from "vitest";
import { REPLICA_CATCHING_UP, type TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { DEFAULT_PLACEMENT } from "../../../../node/meta/api/moves-api.ts";
import { uncountedOf } from "../../../../node/meta/topology/slot-moves.ts";
import { areTogether } from "../../../../operator/manager/core/together.ts";
import { STEADY_MS } from "../../../../operator/manager/failover/core/leader-spread.ts";
import { tableSpec } from "../../../support/managers/cluster-states.ts";
import { ScriptedNodes } from "../../../support/managers/scripted-nodes.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const MiB = 2 ** 20;
const MANUAL = { placement: { ...DEFAULT_PLACEMENT, rebalance: "Manual" } } as const;
const summaryOf = (play: ScriptedNodes) => play.session.mover.summary;
const drain = (play: ScriptedNodes, number: number, isDraining = true) =>
  play.post(`/v1/nodes/demo-nodes-${number}/drain`, { owner: "o", isDraining });
const declare = (play: ScriptedNodes, table: Partial<TableSpec>, name = "t") =>
  play.session.putTable(name, { owner: "o", generation: 2, spec: tableSpec({ slots: 16, ...table }) });

async function scale(play: ScriptedNodes, nodes: number) {
  await play.session.putCluster({
    owner: "o",
    generation: 2,
    spec: { adminPasswordHashes: [], ...play.state.settings.desired?.spec, nodes },
  });
  while (play.holds.length < nodes) await play.join();
}

/** Starts three nodes and adds a fourth. Returns when the copies to the new node are half done. */
async function amidCopies(table: Partial<TableSpec> = {}) {
  const play = await ScriptedNodes.start(3, table);
  play.slotBytes = 100 * MiB;
  await play.pass(500);
  const before = play.slots;
  await scale(play, 4);
  play.node(3).copying = { copiedBytes: 50 * MiB };
  await play.pass(2000);
  return { play, before };
}

describe("moves towards the desired state", () => {
  test.each([1, 2, 3])(
    "scaling from 3 to 4 nodes and back moves only the fourth node's share of the replicas: %i per slot",
    async (replicas) => {
      const play = await ScriptedNodes.start(3, { replicas });
      play.check = () =>
        expect(
          play.slots.every((slot) => slot.replicas.filter(({ id }) => id !== uncountedOf(slot)).length === replicas),
        ).toBe(true);
      await scale(play, 4);
      await play.pass(STEADY_MS + 4000);
      expect([play.holds, play.leads]).toEqual([Array(4).fill(4 * replicas), [4, 4, 4, 4]]);
      expect(play.session.mover.running.finishedCount).toBe(4 * replicas);
      await scale(play, 3);
      await drain(play, 3);
      await play.pass(8000);
      expect([play.holds[3], summaryOf(play)]).toMatchObject([0, { isBalanced: true, percent: 100, obstacles: [] }]);
      const { state } = play;
      await play.pass(3000);
      expect(play.state).toBe(state);
    },
  );

  test("the removal of a surplus replica completes even if the leader's reported log index goes backwards", async () => {
    const play = await ScriptedNodes.start(2, { slots: 1, replicas: 2 });
    const leader = play.node(play.leads.indexOf(1));
    leader.index = 1;
    await declare(play, { slots: 1, replicas: 1 });
    await play.pass(1100);
    expect(play.slots[0]?.move).toBeDefined();
    leader.index = 0;
    await play.pass(5000);
    expect(play.slots[0]?.replicas.map(({ node }) => node)).toEqual([leader.nodeId]);
  });

  test("`pika handover --undo` is suggested if a surplus replica must keep leading because the other node's leaders were evicted", async () => {
    const play = await ScriptedNodes.start(2, { slots: 1, replicas: 2 });
    const leader = `demo-nodes-${play.leads.indexOf(1)}`;
    const relieve = (isRelieved: boolean) => play.post(`/v1/nodes/${leader}/hand-over`, { isRelieved });
    await declare(play, { slots: 1, replicas: 1 });
    await play.pass(600);
    await relieve(true);
    await play.pass(12_000);
    expect(summaryOf(play)?.obstacles.map(({ text }) => text)).toEqual([
      `1 replica stays because it leads and ${leader} may not: run \`pika handover ${leader} --undo\``,
    ]);
    await relieve(false);
    await play.pass(4000);
    expect([play.slots[0]?.replicas.length, summaryOf(play)]).toMatchObject([1, { isBalanced: true, obstacles: [] }]);
  });

  test("a newly elected manager continues the running moves and reports the same progress", async () => {
    const { play } = await amidCopies();
    const { slots } = play;
    await play.elect();
    await play.pass(2000);
    expect([play.slots, summaryOf(play)]).toMatchObject([
      slots,
      { running: 2, pending: 6, percent: 10, bytes: 700 * MiB },
    ]);
  });

  test("the time of the last progress is updated only when a move has copied more bytes", async () => {
    const { play } = await amidCopies();
    const { progressedMs = 0 } = summaryOf(play) ?? {};
    await play.pass(2000);
    expect(summaryOf(play)?.progressedMs).toBe(progressedMs);
    play.node(3).copying = { copiedBytes: 51 * MiB };
    await play.pass(2000);
    expect(summaryOf(play)?.progressedMs).toBeGreaterThan(progressedMs);
  });

  test("a table moves onto the nodes in its placement.nodes", async () => {
    const play = await ScriptedNodes.start(3);
    await declare(play, { placement: { nodes: ["demo-nodes-0", "demo-nodes-2"] } });
    await play.pass(6000);
    expect(play.holds).toEqual([16, 0, 16]);
  });

  test("a scale-in to one node is blocked by a table with an explicit `replicas: 2`, but not by a table with the default count", async () => {
    const play = await ScriptedNodes.start(2);
    await declare(play, { slots: 1, replicas: 2 }, "u");
    await scale(play, 1);
    await drain(play, 1);
    await play.pass(6000);
    expect(play.holds).toEqual([17, 17]);
    expect(summaryOf(play)?.obstacles).toContainEqual(
      expect.objectContaining({ reason: "TooFewNodes", table: "u", nodes: ["demo-nodes-1"] }),
    );
    await declare(play, { slots: 1, replicas: 1 }, "u");
    await play.pass(6000);
    expect(play.holds).toEqual([17, 0]);
  });

  test("a blocked drain suggests `pika handover --undo` if the only possible target is a node whose leaders were evicted", async () => {
    const play = await ScriptedNodes.start(3);
    const relieve = (isRelieved: boolean) => play.post("/v1/nodes/demo-nodes-1/hand-over", { isRelieved });
    await relieve(true);
    await play.pass(31_000);
    await drain(play, 2);
    await play.pass(4000);
    expect(summaryOf(play)?.obstacles).toContainEqual(
      expect.objectContaining({ reason: "NodeAway", text: expect.stringContaining("`pika handover NODE --undo`") }),
    );
    await relieve(false);
    await play.pass(12_000);
    expect(play.holds).toEqual([16, 16, 0]);
  });

  test("draining a dead node reports NodeAway at first, and completes after a wait of five minutes", async () => {
    const play = await ScriptedNodes.start(3);
    play.node(2).pulse = "gone";
    await drain(play, 2);
    await play.pass(10_000);
    expect(summaryOf(play)?.obstacles).toMatchObject([{ reason: "NodeAway", nodes: ["demo-nodes-2"] }]);
    await play.pass(300_000);
    expect(play.holds).toEqual([16, 16, 0]);
  });
});

describe("a replica is removed", () => {
  test.each([
    [
      "the leader has persisted a topology that no longer counts that replica",
      { writesTopology: false },
      { writesTopology: true },
      [0, 1, 2],
    ],
    ["its replacement has caught up with the leader's log", { index: 9, stepsDown: false }, { index: 10 }, [3]],
  ])("only when %s", async (_, before, after, numbers) => {
    const play = await ScriptedNodes.start(3, {}, MANUAL);
    await scale(play, 4);
    await play.pass(1000);
    for (const number of numbers) Object.assign(play.node(number), before);
    await play.post("/v1/tables/t/slots/0/move", { from: play.slots[0]?.replicas[1]?.node, to: nodeIdOf(3) });
    await play.pass(4000);
    expect(play.slots[0]?.replicas).toHaveLength(3);
    for (const number of numbers) Object.assign(play.node(number), after);
    await play.pass(2000);
    expect(play.slots[0]?.replicas.map(({ node }) => node)).toEqual([nodeIdOf(0), nodeIdOf(3)]);
  });
});

describe("manual control of moves", () => {
  test("cancelling moves restores the old placement, which stays until the next rebalance request, even under a new manager", async () => {
    const { play, before } = await amidCopies();
    expect(await play.post("/v1/moves/cancel")).toMatchObject({ cancelled: 8, finishing: 0 });
    await play.elect();
    await play.pass(3000);
    expect(play.slots).toEqual(before);
    expect(summaryOf(play)).toMatchObject({ isBalanced: false, pending: 0, obstacles: [{ reason: "Cancelled" }] });
    expect(await play.post("/v1/moves/rebalance")).toMatchObject({
      count: 8,
      bytes: 800 * MiB,
      summary: { running: 2 },
    });
  });

  test("returning to the old node count reverts the moves of a scale-out or a scale-in", async () => {
    const { play, before } = await amidCopies();
    await scale(play, 3);
    await drain(play, 3);
    expect(play.slots).toEqual(before);
    for (const number of [0, 1]) play.node(number).copying = { copiedBytes: 0 };
    await drain(play, 2);
    expect(summaryOf(play)?.running).toBe(2);
    await drain(play, 2, false);
    expect(play.slots).toEqual(before);
  });

  test("with `rebalance: Manual`, replicas are balanced once for each rebalance request", async () => {
    const play = await ScriptedNodes.start(3, {}, MANUAL);
    await scale(play, 4);
    await play.pass(5000);
    expect(play.holds[3]).toBe(0);
    await play.post("/v1/moves/rebalance");
    await play.pass(5000);
    await scale(play, 5);
    await play.pass(5000);
    expect(play.holds).toEqual([8, 8, 8, 8, 0]);
  });

  test.each([
    [3, 0, "demo-nodes-3 has no replica"],
    [0, 1, "has a replica already"],
    [0, 3, "demo-nodes-3 has room for 9 MiB, and a move needs 100 MiB"],
  ])("a move from %i to %i is refused: %s", async (from, to, text) => {
    const play = await ScriptedNodes.start(3, { replicas: 3 }, MANUAL);
    await scale(play, 4);
    play.slotBytes = 100 * MiB;
    play.node(3).roomBytes = 10 * MiB;
    await play.pass(1000);
    const reply = await play.post("/v1/tables/t/slots/0/move", { from: nodeIdOf(from), to: nodeIdOf(to) });
    expect(reply).toMatchObject({ error: { code: "MoveRefused", message: expect.stringContaining(text) } });
  });
});

describe("faults", () => {
  test("a move whose copy fails three times is reverted, reported and not retried", async () => {
    const { play, before } = await amidCopies();
    play.node(3).copying = { copiedBytes: 0, failure: { count: 3, reason: "bad block" } };
    await play.pass(5000);
    expect(play.slots).toEqual(before);
    expect(summaryOf(play)?.obstacles).toMatchObject([
      { reason: "MoveFailed", text: expect.stringContaining("bad block") },
    ]);
  });

  test("a move that stalls after a failed copy reports the cause of that failure", async () => {
    const { play } = await amidCopies();
    play.node(3).copying = { copiedBytes: 0, failure: { count: 2, reason: "raise copyLogBytes" } };
    await play.pass(310_000);
    expect(summaryOf(play)?.obstacles).toMatchObject([
      { reason: "MoveFailed", text: expect.stringContaining("raise copyLogBytes") },
    ]);
  });

  test("a move that failed for lack of disk space is retried once the target has more space, with a growing backoff", async () => {
    const { play } = await amidCopies();
    const isBlocked = () => summaryOf(play)?.obstacles.some(({ reason }) => reason === "MoveFailed");
    const fail = async () => {
      const copying = { copiedBytes: 0, failure: { count: 3, reason: "no room" } };
      Object.assign(play.node(3), { roomBytes: 2000 * MiB, copying });
      await play.pass(5000);
      play.node(3).copying = { copiedBytes: 0 };
    };
    await fail();
    await play.pass(35_000);
    expect(isBlocked()).toBe(true);
    play.node(3).roomBytes = 3000 * MiB;
    await play.pass(1000);
    expect([isBlocked(), summaryOf(play)?.running]).toEqual([false, 2]);
    await fail();
    play.node(3).roomBytes = 3000 * MiB;
    await play.pass(35_000);
    expect(isBlocked()).toBe(true);
    await play.pass(30_000);
    expect(isBlocked()).toBe(false);
  });

  test("a running move does not delay the failover of a table with `minInSyncReplicas`", async () => {
    const { play } = await amidCopies({ replicas: 3, minInSyncReplicas: 1 });
    play.node(0).pulse = "gone";
    await play.pass(2000);
    expect([play.leads[0], summaryOf(play)?.running]).toEqual([0, 2]);
  });

  test.each([
    ["an asynchronous one-replica table does not fail over", "Asynchronous", 6],
    ["a synchronous one-replica table fails over, through its in-sync set,", "Synchronous", 0],
  ] as const)("a slot of %s to the target of an unfinished move", async (_, replication, keptCount) => {
    const play = await ScriptedNodes.start(3, { replicas: 1, replication });
    play.node(0).stepsDown = false;
    await drain(play, 0);
    await play.pass(2000);
    play.node(0).pulse = "gone";
    await play.pass(4000);
    expect(play.leads[0]).toBe(keptCount);
  });

  test("a move does not drop the old replica while another follower lags behind it", async () => {
    const play = await ScriptedNodes.start(3, { slots: 1 }, MANUAL);
    const [leader = 0, follower = 0] = play.slots[0]?.replicas.map(({ node }) => Number.parseInt(node, 16)) ?? [];
    Object.assign(play.node(follower), { index: 1, followerState: REPLICA_CATCHING_UP });
    await drain(play, leader);
    await play.pass(6000);
    expect(play.holds).toEqual([1, 1, 1]);
  });

  test("a drain skips a target node whose leaders were evicted", async () => {
    const play = await ScriptedNodes.start(3, { replicas: 1 });
    await play.post("/v1/nodes/demo-nodes-1/hand-over");
    await drain(play, 0);
    await play.pass(40_000);
    expect(play.holds).toEqual([0, 5, 11]);
  });

  test("added replicas are placed only on live nodes", async () => {
    const play = await ScriptedNodes.start(3, { replicas: 1 }, MANUAL);
    play.node(2).pulse = "gone";
    await play.pass(3000);
    await declare(play, { replicas: 2 });
    expect(play.holds[2]).toBe(5);
  });

  test("slots that cannot move because they have no leader are reported as a blocker, with their count", async () => {
    const play = await ScriptedNodes.start(3, { replicas: 1 }, MANUAL);
    play.node(2).pulse = "gone";
    await play.pass(8000);
    await play.join("demo-nodes-2");
    await play.pass(4000);
    expect(summaryOf(play)?.obstacles).toMatchObject([
      { text: expect.stringContaining("5 slots that have no leader") },
    ]);
  });

  test("a replica removal that waits for a lagging follower reports a blocker that names the follower", async () => {
    const play = await ScriptedNodes.start(3, { slots: 1 }, MANUAL);
    const [leader = 0, follower = 0] = play.slots[0]?.replicas.map(({ node }) => Number.parseInt(node, 16)) ?? [];
    Object.assign(play.node(follower), { index: 1, followerState: REPLICA_CATCHING_UP });
    await drain(play, leader);
    await play.pass(70_000);
    expect(summaryOf(play)?.obstacles).toMatchObject([
      { nodes: [`demo-nodes-${leader}`], text: expect.stringContaining(`demo-nodes-${follower}`) },
    ]);
  });

  test("a move that copies nothing for five minutes is abandoned and reported as a blocker", async () => {
    const { play } = await amidCopies();
    await play.pass(301_000);
    expect(summaryOf(play)?.obstacles).toMatchObject([{ text: expect.stringContaining("no progress") }]);
  });

  test("a target node that is down keeps its partial copies for five minutes", async () => {
    const { play } = await amidCopies();
    play.node(3).pulse = "gone";
    await play.pass(290_000);
    expect(play.holds[3]).toBe(2);
    await play.pass(15_000);
    expect(play.holds[3]).toBe(0);
  });
});

describe("added replicas", () => {
  /** Gives each of the 16 slots 100 MiB, and makes node `number` report free space for exactly `counts[number]` more replicas. */
  async function withRoom(play: ScriptedNodes, counts: Record<number, number>) {
    play.slotBytes = 100 * MiB;
    for (const [number, count] of Object.entries(counts)) {
      const roomBytes = Math.round(((count + 0.5) * 100 * MiB) / 0.9);
      Object.assign(play.node(Number(number)), { roomBytes, copying: { copiedBytes: 0 } });
    }
    await play.pass(1000);
  }

  test("are placed on nodes with enough disk space, and those that fit nowhere are reported as NoRoom", async () => {
    const play = await ScriptedNodes.start(4, { replicas: 1 }, MANUAL);
    await withRoom(play, { 0: 1, 1: 1, 2: 1, 3: 3 });
    await declare(play, { replicas: 2 });
    await play.pass(1000);
    expect([play.holds, summaryOf(play)]).toMatchObject([[5, 5, 5, 7], { running: 6, bytes: 600 * MiB, percent: 0 }]);
    const text = /room for 5\d MiB, and a move needs 100 MiB, so 10 slots lack a replica: enlarge/;
    expect(summaryOf(play)?.obstacles).toMatchObject([{ reason: "NoRoom", text: expect.stringMatching(text) }]);
    for (const number of [0, 1, 2, 3]) Object.assign(play.node(number), { roomBytes: undefined });
    for (const number of [0, 1, 2, 3]) play.node(number).copying = { copiedBytes: 50 * MiB };
    await play.pass(1000);
    expect(summaryOf(play)).toMatchObject({ running: 16, percent: 45, isBalanced: false, obstacles: [] });
  });

  test("of a Together table go to a node with space for the whole table", async () => {
    const play = await ScriptedNodes.start(3, { replicas: 1, leaders: "Together" });
    await withRoom(play, { 1: 15, 2: 16 });
    await declare(play, { replicas: 2, leaders: "Together" });
    await play.pass(1000);
    expect(play.holds).toEqual([16, 0, 16]);
  });

  test("do not use the disk space that a node reserves for compaction", async () => {
    const play = await ScriptedNodes.start(3, { replicas: 1, leaders: "Together" });
    play.node(1).copyRoomBytes = 1500 * MiB;
    await withRoom(play, { 1: 20, 2: 16 });
    await declare(play, { replicas: 2, leaders: "Together" });
    await play.pass(1000);
    expect(play.holds).toEqual([16, 0, 16]);
  });

  test("need free disk space only for their compressed size, as moved replicas do", async () => {
    const play = await ScriptedNodes.start(3, { replicas: 1, leaders: "Together" }, MANUAL);
    play.node(0).diskBytes = 160 * MiB;
    await withRoom(play, { 1: 1, 2: 2 });
    await play.pass(45_000);
    await declare(play, { replicas: 2, leaders: "Together" });
    await play.pass(1000);
    expect([play.holds, summaryOf(play)?.obstacles]).toEqual([[16, 0, 16], []]);
    play.node(2).copying = undefined;
    await drain(play, 2);
    await play.pass(5000);
    expect(summaryOf(play)?.obstacles).toMatchObject([{ text: expect.stringContaining("a move needs 190 MiB") }]);
    await withRoom(play, { 1: 2 });
    await play.pass(1000);
    expect(play.holds[1]).toBe(16);
  });

  test("that do not fit on a replacement node's disk are reported as NoRoom, and move once another node has space", async () => {
    const play = await ScriptedNodes.start(3, { replicas: 3, minInSyncReplicas: 1 }, MANUAL);
    await withRoom(play, {});
    play.node(2).pulse = "gone";
    await play.pass(8000);
    play.check = () => expect(play.slots.every(({ replicas }) => replicas.length >= 3)).toBe(true);
    await play.join("demo-nodes-2");
    await withRoom(play, { 3: 10 });
    expect([play.holds, summaryOf(play)?.obstacles]).toMatchObject([
      [16, 16, 0, 16],
      [{ reason: "NoRoom", text: expect.stringContaining("6 slots lack a replica") }],
    ]);
    await play.join();
    await play.pass(10_000);
    expect(play.holds).toEqual([16, 16, 0, 10, 6]);
  });

  test("report NodeAway while their node is down", async () => {
    const play = await ScriptedNodes.start(3, {}, MANUAL);
    play.node(2).pulse = "gone";
    await play.pass(4000);
    await declare(play, { replicas: 3 });
    expect(summaryOf(play)?.obstacles).toMatchObject([
      { reason: "NodeAway", text: expect.stringContaining("nodes-2") },
    ]);
  });
});

test.each([2, 3])(
  "a node that returns with an empty disk gets replicas again automatically: %d replicas per slot",
  async (replicas) => {
    const play = await ScriptedNodes.start(3, { replicas });
    play.keysPerSlot = 10;
    await play.pass(500);
    const advice = new Set<string>();
    play.check = () => {
      for (const { text } of summaryOf(play)?.obstacles ?? []) advice.add(text);
    };
    play.node(2).pulse = "gone";
    await play.pass(8000);
    await play.join("demo-nodes-2");
    // The other nodes cannot reach the new node yet, as if DNS still returned the old pod's address.
    for (const other of [0, 1]) play.cut(3, other);
    await play.pass(8000);
    for (const number of [0, 1, 3]) play.node(number).cutFrom.clear();
    await play.pass(15_000);
    expect(play.holds[3]).toBeGreaterThan(0);
    expect(summaryOf(play)?.obstacles).toEqual([]);
    expect([...advice].filter((text) => text.includes("retire"))).toEqual([]);
  },
);

test.each([
  ["never returns", ["a", "b", "c", "d"], 2, undefined],
  ["gets a new disk", ["a", "b", "c", "d"], 2, "demo-nodes-2"],
  ["gets a new disk, with three replicas", ["a", "b", "c", "d"], 3, "demo-nodes-2"],
  ["dies together with another node on its machine", ["a", "b", "c", "c", "d"], 2, undefined],
])("replacing a dead node never reports a blocked move: the node %s", async (_, machines, replicas, successor) => {
  const play = await ScriptedNodes.onMachines(machines, { replicas });
  const failover = { mode: "Automatic", detectionSeconds: 2, replaceAfterSeconds: 10 } as const;
  const spec = { nodes: machines.length, adminPasswordHashes: [], failover };
  await play.session.putCluster({ owner: "o", generation: 2, spec });
  play.stepMs = 250;
  const blockers = new Set<string>();
  play.check = () => {
    for (const { text } of summaryOf(play)?.obstacles ?? []) blockers.add(text);
  };
  const lost = machines.flatMap((machine, number) => (machine === "c" ? [number] : []));
  for (const number of lost) play.node(number).pulse = "gone";
  await play.pass(30_000);
  if (successor !== undefined) {
    await play.join(successor);
    // The other nodes cannot reach the new node yet, as if DNS still returned the old pod's address.
    for (const other of [0, 1, 3]) play.cut(4, other);
    await play.pass(8000);
    for (const number of [0, 1, 3, 4]) play.node(number).cutFrom.clear();
  }
  await play.pass(successor === undefined ? 300_000 : 30_000);
  expect([...blockers]).toEqual([]);
  expect(lost.map((number) => play.holds[number])).toEqual(lost.map(() => 0));
});

describe("leaders: Together", () => {
  test("puts all slots under one leader, until the table switches back to Spread", async () => {
    const play = await ScriptedNodes.start(4);
    await declare(play, { leaders: "Together" });
    await play.pass(10_000);
    expect(areTogether(play.slots)).toBe(true);
    await declare(play, { leaders: "Spread" });
    await play.pass(15_000);
    expect([play.holds, play.leads]).toEqual([
      [8, 8, 8, 8],
      [4, 4, 4, 4],
    ]);
  });

  test("a failover gives all slots to one node, even if an unfinished move has left one slot with a learner on another node", async () => {
    const play = await ScriptedNodes.start(2, {}, MANUAL);
    await scale(play, 3);
    play.node(2).copying = { copiedBytes: 1 };
    await play.pass(1000);
    await play.post("/v1/nodes/demo-nodes-1/hand-over", { isRelieved: true });
    await play.pass(1000);
    await play.post("/v1/tables/t/slots/3/move", { from: nodeIdOf(0), to: nodeIdOf(2) });
    await declare(play, { leaders: "Together" });
    await play.post("/v1/nodes/demo-nodes-1/hand-over", { isRelieved: false });
    await play.pass(1000);
    expect([play.leads[0], play.holds[2]]).toEqual([16, 1]);
    Object.assign(play.node(2), { copying: undefined, index: 11 });
    play.node(0).pulse = "gone";
    await play.pass(1000);
    expect(play.leads).toEqual([0, 16, 0]);
  });

  test("after the leader loses its disk, an established follower takes over rather than the target of an unfinished move", async () => {
    const play = await ScriptedNodes.start(
      3,
      { leaders: "Together" },
      { failover: { mode: "Manual", detectionSeconds: 2 } },
    );
    const [leader, target] = [play.leads.indexOf(16), play.holds.indexOf(0)];
    const follower = 3 - leader - target;
    Object.assign(play.node(target), { followerState: REPLICA_CATCHING_UP, index: 11 });
    await drain(play, leader);
    await play.pass(1000);
    expect(play.holds).toEqual([16, 16, 16]);
    play.node(leader).pulse = "gone";
    await play.pass(8000);
    await play.join(`demo-nodes-${leader}`);
    await play.pass(2000);
    expect(play.leads[follower]).toBe(16);
  });

  test("keeps one leader throughout a drain, replica count changes, a hand-over, a failover and a disk loss", async () => {
    const play = await ScriptedNodes.start(5, { leaders: "Together", replicas: 2 });
    play.check = () => expect(areTogether(play.slots)).toBe(true);
    const changes = [
      (leader: number) => drain(play, leader),
      async () => {
        await declare(play, { leaders: "Together", replicas: 3 });
        await play.pass(2000);
        await play.post("/v1/tables/t/slots/5/failover");
      },
      (leader: number) => Object.assign(play.node(leader), { pulse: "gone" }),
    ];
    let leader = 0;
    for (const change of changes) {
      leader = play.leads.indexOf(16);
      await change(leader);
      await play.pass(8000);
      expect(play.leads[leader]).toBe(0);
    }
    await play.join(`demo-nodes-${leader}`);
    await declare(play, { leaders: "Together", replicas: 1 });
    await play.pass(8000);
    expect(play.holds.filter(Boolean)).toEqual([16]);
  });
});
