import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { silentLogger } from "../../../../node/base/log.ts";
import { countNeededGrants, countNeededPromises, type LeaseRules } from "../../../../node/meta/lease-rules.ts";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import type { Channel } from "../../../../node/replication/channel.ts";
import { grantedByPeersUntilMs } from "../../../../node/replication/core/lease.ts";
import { ClockWatch } from "../../../../node/replication/leadership/clock-watch.ts";
import { GrantAsker } from "../../../../node/replication/leadership/grant-asker.ts";
import { Granter } from "../../../../node/replication/leadership/granter.ts";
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

/** Node 0 asks, and the others answer after their `delayMs`. */
function setUp(count: number) {
  const clock = new VirtualClock();
  const world = { sleptMs: 0, managerGrantMs: 0, managerCalls: 0, hurries: 0 };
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
  const asker = new GrantAsker({
    self: SELF,
    clock,
    source,
    lease,
    clocks,
    manager: { askGrant, hurry: () => world.hurries++ },
  });
  asker.apply(source.current());
  asker.start();
  const link = (number: number) => {
    const source = sourceOf(count);
    const peer = { source, granter: new Granter(source, clock, clocks), delayMs: 1 };
    const reply = (_: string, id: number, message: never) =>
      clock.after(peer.delayMs, () => asker.handlers.heartbeatReply(there, id, message));
    const back = { peer: SELF, sendUrgent: reply } as unknown as Channel;
    const ask = (_: string, id: number, message: never) => peer.granter.handlers.heartbeat(back, id, message);
    const there = { peer: nodeIdOf(number), sendUrgent: ask } as unknown as Channel;
    asker.onOpen(there);
    return peer;
  };
  const isHeldAfter = async (durationMs: number) => {
    for (let ms = 0; ms < durationMs; ms += 10) {
      clock.advance(10);
      await nextTurn();
    }
    return lease.isHeld;
  };
  return { clock, world, lease, source, asker, link, isHeldAfter };
}

test("those who grant and those who promise always share a node", () => {
  for (let others = 0; others < 256; others++)
    expect(countNeededGrants(others) + countNeededPromises(others)).toBe(others + 1);
  expect([[], [7], [7, 9], [7, 9, 8], [7, 9, 8, 6]].map(grantedByPeersUntilMs)).toEqual([Infinity, 7, 9, 8, 8]);
});

test("of five nodes two others keep the lease, or the manager, which is asked only while they do not", async () => {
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

test("the manager is told of a new link at once", () => {
  const { world, link } = setUp(2);
  link(1);
  expect(world.hurries).toBe(1);
});

test("a grant counts from its request", async () => {
  const { link, isHeldAfter } = setUp(2);
  link(1).delayMs = 600;
  expect([await isHeldAfter(590), await isHeldAfter(10), await isHeldAfter(1000)]).toEqual([true, false, false]);
});

test("a promise outlasts the lease, and a lifted bar helps only a node that has carried its epoch out", async () => {
  const { asker, link, isHeldAfter } = setUp(2);
  const { source, granter } = link(1);
  await isHeldAfter(900);
  source.leases.bars[SELF] = { epoch: 2, isLifted: false };
  expect(granter.promises(sourceOf(2).current())).toEqual([]);
  expect(await isHeldAfter(600)).toBe(false);
  expect(granter.promises(source.current())).toEqual([[SELF, 7]]);
  source.leases.bars[SELF] = { epoch: 4, isLifted: true };
  asker.noteCarriedOut(3);
  expect(await isHeldAfter(300)).toBe(false);
  asker.noteCarriedOut(4);
  expect(await isHeldAfter(300)).toBe(true);
  source.nodes.delete(SELF);
  expect(await isHeldAfter(600)).toBe(false);
});

test("a node that has just started counts as having granted, and one that sees its own bar stops at once", async () => {
  const { clock, source, asker, lease, link, isHeldAfter } = setUp(2);
  link(1);
  expect(await isHeldAfter(1000)).toBe(true);
  source.leases.bars[SELF] = { epoch: 2, isLifted: false };
  asker.apply(source.current());
  expect(lease.isHeld).toBe(false);
  expect(
    new Granter(source, clock, new ClockWatch({ clock, logger: silentLogger })).promises(source.current()),
  ).toEqual([[SELF, 607]]);
});

test("a machine that was suspended drops its grants, and those that were on their way", async () => {
  const { world, lease, link, isHeldAfter } = setUp(2);
  link(1).delayMs = 50;
  expect(await isHeldAfter(160)).toBe(true);
  world.sleptMs = 5000;
  expect([lease.isHeld, await isHeldAfter(100), await isHeldAfter(100)]).toEqual([false, false, true]);
});

test("a node is missed after the time of detection, until it answers", async () => {
  const { asker, link, isHeldAfter } = setUp(2);
  const peer = link(1);
  peer.delayMs = 2500;
  for (const [durationMs, isMissed] of [
    [2000, false],
    [150, true],
    [600, false],
  ] as const) {
    await isHeldAfter(durationMs);
    expect(asker.isMissed(nodeIdOf(1))).toBe(isMissed);
  }
});
