import { expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { nextTurn } from "../../../../node/base/clock.ts";
import { silentLogger } from "../../../../node/base/log.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { countNeededGrants, countNeededPromises, type LeaseRules } from "../../../../node/meta/lease-rules.ts";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import type { Channel } from "../../../../node/replication/channel.ts";
import { grantedByPeersUntilMs } from "../../../../node/replication/core/lease.ts";
import { ClockWatch } from "../../../../node/replication/leadership/clock-watch.ts";
import { Granter } from "../../../../node/replication/leadership/granter.ts";
import { LeaseRenewer } from "../../../../node/replication/leadership/lease-renewer.ts";
import { BehindStreams } from "../../../../node/replication/streams/behind-streams.ts";
import { Lease } from "../../../../node/shard/replica/lease.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { nodeIdOf, topologyNode } from "../../../support/topology-arbitrary.ts";

const SELF = nodeIdOf(0);

function sourceOf(count: number) {
  const nodes = new Map(Array.from({ length: count }, (_, number) => [nodeIdOf(number), topologyNode(number)]));
  const leases: LeaseRules = { granters: [...nodes.keys()], sinceEpoch: 1, bars: {}, detectionMs: 2000 };
  const topology = { epoch: 1, nodes, leases } as unknown as Topology;
  return { leases, nodes, current: () => topology, isConfirmed: true, onChange: () => () => {} };
}

/** Creates `count` nodes. Node 0 requests lease votes, and each other node replies after its `delayMs`. */
function setUp(count: number) {
  const clock = new VirtualClock();
  const world = { sleptMs: 0, managerGrantMs: 0, managerCalls: 0, earlyHeartbeats: 0, missed: [] as NodeId[] };
  const lease = new Lease({
    after: clock.after,
    monotonicMs: () => clock.monotonicMs(),
    wallMs: () => clock.wallMs() + world.sleptMs,
  });
  const askGrant = async () => {
    world.managerCalls++;
    return world.managerGrantMs;
  };
  const source = sourceOf(count);
  const clocks = new ClockWatch({ clock, logger: silentLogger });
  const renewer = new LeaseRenewer({
    self: SELF,
    clock,
    source,
    lease,
    clocks,
    manager: { askGrant, heartbeatNow: () => world.earlyHeartbeats++ },
    onMissed: (node) => world.missed.push(node),
  });
  renewer.apply(source.current());
  renewer.start();
  const link = (number: number) => {
    const source = sourceOf(count);
    const peer = {
      source,
      granter: new Granter(source, clock, { clocks, behind: new BehindStreams() }),
      delayMs: 1,
      askedCount: 0,
      skippedPings: 0,
    };
    const reply = (_: string, id: number, message: never) =>
      clock.after(peer.delayMs, () => renewer.handlers.heartbeatReply(there, id, message));
    const back = { peer: SELF, sendUrgent: reply } as unknown as Channel;
    const ask = (_: string, id: number, message: never) => {
      peer.askedCount++;
      peer.granter.handlers.heartbeat(back, id, message);
    };
    const channel = {
      peer: nodeIdOf(number),
      workCount: 0,
      sendUrgent: ask,
      skipPing: () => peer.skippedPings++,
    };
    const there = channel as unknown as Channel;
    renewer.onOpen(there);
    return Object.assign(peer, { channel });
  };
  const isHeldAfter = async (durationMs: number) => {
    for (let ms = 0; ms < durationMs; ms += 10) {
      clock.advance(10);
      await nextTurn();
    }
    return lease.isHeld;
  };
  return { clock, world, lease, source, renewer, link, isHeldAfter };
}

test("the quorum that grants a lease always overlaps the quorum that revokes it", () => {
  for (let others = 0; others < 256; others++)
    expect(countNeededGrants(others) + countNeededPromises(others)).toBe(others + 1);
  expect([[], [7], [7, 9], [7, 9, 8], [7, 9, 8, 6]].map(grantedByPeersUntilMs)).toEqual([Infinity, 7, 9, 8, 8]);
});

test("among five nodes, a lease needs the votes of two peers, with the manager's vote as a fallback", async () => {
  const { world, link, isHeldAfter } = setUp(5);
  link(1);
  expect(await isHeldAfter(1000)).toBe(false);
  const second = link(2);
  world.managerCalls = 0;
  expect([await isHeldAfter(1000), world.managerCalls]).toEqual([true, 0]);
  second.delayMs = 1e9;
  world.managerGrantMs = 600;
  for (let step = 0; step < 200; step++) expect(await isHeldAfter(10)).toBe(true);
  world.managerGrantMs = 0;
  expect(await isHeldAfter(600)).toBe(false);
});

test("a new peer link triggers an immediate heartbeat to the manager", () => {
  const { world, link } = setUp(2);
  link(1);
  expect(world.earlyHeartbeats).toBe(1);
});

test("a lease vote's lifetime starts when it is requested, not when it arrives", async () => {
  const { link, isHeldAfter } = setUp(2);
  link(1).delayMs = 600;
  expect([await isHeldAfter(590), await isHeldAfter(10), await isHeldAfter(1000)]).toEqual([true, false, false]);
});

test("a revoked lease is granted again only after the node has applied the epoch that lifted the revocation", async () => {
  const { renewer, link, isHeldAfter } = setUp(2);
  const { source, granter } = link(1);
  await isHeldAfter(900);
  source.leases.bars[SELF] = { epoch: 2, isLifted: false };
  expect(granter.promises(sourceOf(2).current())).toEqual([]);
  expect(await isHeldAfter(600)).toBe(false);
  expect(granter.promises(source.current())).toEqual([[SELF, 7]]);
  source.leases.bars[SELF] = { epoch: 4, isLifted: true };
  renewer.noteCarriedOut(3);
  expect(await isHeldAfter(300)).toBe(false);
  renewer.noteCarriedOut(4);
  expect(await isHeldAfter(300)).toBe(true);
  source.nodes.delete(SELF);
  expect(await isHeldAfter(600)).toBe(false);
});

test("a node drops its lease as soon as it sees the revocation in the topology", async () => {
  const { clock, source, renewer, lease, link, isHeldAfter } = setUp(2);
  link(1);
  expect(await isHeldAfter(1000)).toBe(true);
  source.leases.bars[SELF] = { epoch: 2, isLifted: false };
  renewer.apply(source.current());
  expect(lease.isHeld).toBe(false);
  expect(
    new Granter(source, clock, {
      clocks: new ClockWatch({ clock, logger: silentLogger }),
      behind: new BehindStreams(),
    }).promises(source.current()),
  ).toEqual([[SELF, 607]]);
});

test("after the machine was suspended, a node discards its lease votes, including those in flight", async () => {
  const { world, lease, link, isHeldAfter } = setUp(2);
  link(1).delayMs = 50;
  expect(await isHeldAfter(160)).toBe(true);
  world.sleptMs = 5000;
  expect([lease.isHeld, await isHeldAfter(100), await isHeldAfter(100)]).toEqual([false, false, true]);
});

test.each([1000, 2000, 3000])(
  "a peer counts as missing after exactly %i ms of silence, until it answers",
  async (ms) => {
    const { world, source, renewer, link, isHeldAfter } = setUp(2);
    Object.assign(source.leases, { detectionMs: ms });
    // The link's first heartbeat is answered at once, and the next is sent 150 ms later.
    link(1).delayMs = ms + 350;
    await isHeldAfter(800);
    world.earlyHeartbeats = 0;
    const observeAfter = async (durationMs: number) => {
      await isHeldAfter(durationMs);
      return [
        renewer.isMissed(nodeIdOf(1)),
        renewer.isReportedMissed(nodeIdOf(1)),
        world.missed.length,
        world.earlyHeartbeats,
      ];
    };
    expect(await observeAfter(ms - 810)).toEqual([false, false, 0, 0]);
    expect(await observeAfter(10)).toEqual([true, true, 1, 1]);
    expect(await observeAfter(490)).toEqual([true, true, 1, 1]);
    expect(await observeAfter(10)).toEqual([false, false, 1, 2]);
  },
);

test.each([
  { detectionMs: 1000, reports: 1 },
  { detectionMs: 2000, reports: 0 },
])(
  "with a detection time of $detectionMs ms, a briefly silent peer triggers $reports early heartbeats to the manager",
  async (row) => {
    const { world, source, link, isHeldAfter } = setUp(2);
    Object.assign(source.leases, { detectionMs: row.detectionMs });
    link(1).delayMs = 1e9;
    world.earlyHeartbeats = 0;
    await isHeldAfter(740);
    expect(world.earlyHeartbeats).toBe(0);
    await isHeldAfter(200);
    expect(world.earlyHeartbeats).toBe(row.reports);
  },
);

test("a peer that answers just before the detection time is not reported as missing", async () => {
  const { world, link, isHeldAfter } = setUp(2);
  link(1).delayMs = 1830;
  await isHeldAfter(4000);
  expect(world.missed).toEqual([]);
});

/** Links all peers, and advances the clock past the initial period in which heartbeats are sent at the full rate. */
async function setUpIdle(count: number) {
  const all = setUp(count);
  const peers = Array.from({ length: count - 1 }, (_, i) => all.link(i + 1));
  await all.isHeldAfter(4510);
  for (const peer of peers) peer.askedCount = 0;
  return { ...all, peers };
}

test.each([
  { nodes: 12, heartbeats: 30 },
  { nodes: 13, heartbeats: 10 },
])("among $nodes nodes, an idle link has $heartbeats heartbeats in 30 rounds", async (row) => {
  const { world, peers, isHeldAfter } = await setUpIdle(row.nodes);
  for (let ms = 0; ms < 4500; ms += 10) expect(await isHeldAfter(10)).toBe(true);
  expect(new Set(peers.map(({ askedCount }) => askedCount))).toEqual(new Set([row.heartbeats]));
  expect(new Set(peers.map(({ skippedPings }) => skippedPings > 0))).toEqual(new Set([row.heartbeats < 30]));
  expect(world.managerCalls).toBe(0);
});

test("a large cluster skips no heartbeats to a peer that has traffic, is being watched, or has not answered", async () => {
  const { renewer, peers, isHeldAfter } = await setUpIdle(13);
  present(peers[2], "a peer").delayMs = 1e9;
  await isHeldAfter(450);
  for (const peer of peers) peer.askedCount = 0;
  for (let round = 0; round < 9; round++) {
    present(peers[0], "a peer").channel.workCount++;
    renewer.watch(nodeIdOf(2));
    await isHeldAfter(150);
  }
  expect(peers.slice(0, 4).map(({ askedCount }) => askedCount)).toEqual([9, 9, 9, 3]);
});

test.each([0, 150, 300])("a large cluster keeps the lease when peers fall silent after %i ms", async (afterMs) => {
  const { world, peers, isHeldAfter } = await setUpIdle(13);
  await isHeldAfter(afterMs);
  for (const peer of peers.slice(6)) peer.delayMs = 1e9;
  for (let ms = 0; ms < 5000; ms += 10) expect(await isHeldAfter(10)).toBe(true);
  world.managerGrantMs = 600;
  for (const peer of peers) peer.delayMs = 1e9;
  for (let ms = 0; ms < 2000; ms += 10) expect(await isHeldAfter(10)).toBe(true);
  world.managerGrantMs = 0;
  expect(await isHeldAfter(600)).toBe(false);
});

test("skipping heartbeats in a large cluster delays neither the detection of hung peers nor most reports of them", async () => {
  const countMissed = async (count: number) => {
    const { renewer, peers, isHeldAfter } = await setUpIdle(count);
    const hung = peers.slice(0, 3);
    for (const peer of hung) peer.delayMs = 1e9;
    const counts = { noticed: [] as number[], reported: [] as number[] };
    await isHeldAfter(1650);
    for (let round = 0; round < 4; round++) {
      await isHeldAfter(150);
      counts.noticed.push(hung.filter(({ channel }) => renewer.isMissed(channel.peer)).length);
      counts.reported.push(hung.filter(({ channel }) => renewer.isReportedMissed(channel.peer)).length);
    }
    return counts;
  };
  expect(await countMissed(12)).toEqual({ noticed: [0, 0, 3, 3], reported: [0, 0, 3, 3] });
  expect(await countMissed(25)).toEqual({ noticed: [1, 2, 3, 3], reported: [0, 1, 2, 3] });
});
