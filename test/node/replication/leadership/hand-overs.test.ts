import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { silentLogger } from "../../../../node/base/log.ts";
import { replicaId } from "../../../../node/meta/ids.ts";
import type { SlotAssignment, Topology } from "../../../../node/meta/topology/topology.ts";
import type { Channel } from "../../../../node/replication/channel.ts";
import { Replication } from "../../../../node/replication/replication.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { ABSENT_MANAGER } from "../../../support/nodes/absent-manager.ts";
import { ReplicaMachine } from "../../../support/replication/replica-machine.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const replicas = [1, 2].map((number) => ({ id: replicaId(number), node: nodeIdOf(number) }));
const MARKED = { successor: replicaId(2) };

/** Node 1 leads one slot and node 2 follows. Messages take a millisecond, or are lost while `isCut`. */
async function setUp({ isConfirmed = true, first = {} } = {}) {
  const clock = new VirtualClock();
  const listeners: (() => void)[] = [];
  const world = { isCut: false, told: [] as unknown[], topology: undefined as Topology | undefined };
  const manager = {
    ...ABSENT_MANAGER,
    askGrant: async () => 600,
    tellSteppedDown: async (slots: unknown) => world.told.push(slots) > 0,
  };
  const source = {
    current: () => world.topology,
    isConfirmed,
    onChange: (changed: () => void) => listeners.push(changed) as never,
  };
  const start = async (number: number) => {
    const machine = new ReplicaMachine(clock);
    await machine.start();
    const ignored = { logger: silentLogger, random: () => 0, onLostWrites: () => {}, onRoles: () => {} };
    const self = nodeIdOf(number);
    return {
      self,
      machine,
      replication: new Replication({ ...ignored, self, clock, source, manager, host: machine.host }),
    };
  };
  const [leader, follower] = [await start(1), await start(2)];
  const channelTo = (to: typeof leader, side: "dialled" | "accepted", back: () => Channel): Channel => {
    const handlers = to.replication[side].handlers as Record<string, unknown> as Record<
      string,
      (...args: unknown[]) => void
    >;
    const send: Channel["send"] = (name, id, message) =>
      world.isCut || clock.after(1, () => handlers[name]?.(back(), id, message));
    return { peer: to.self, isOpen: true, hasBulkRoom: true, send, sendUrgent: send };
  };
  const pass = async (durationMs: number) => {
    for (let ms = 0; ms < durationMs; ms++) await nextTurn().then(() => clock.advance(1));
  };
  const publish = (slot: Partial<SlotAssignment>, isKept = true) => {
    const assignments = new Map([[TABLE, [{ term: 1, leader: 0, replicas, ...slot }]]]);
    world.topology = {
      epoch: (world.topology?.epoch ?? 0) + 1,
      nodes: new Map(),
      tables: new Map(),
      assignments,
    } as never;
    if (isKept) manager.kept = world.topology;
    for (const changed of listeners) changed();
  };
  for (const [from, to] of [
    [leader, follower],
    [follower, leader],
  ] as const) {
    const there = channelTo(to, "accepted", () => back);
    const back: Channel = channelTo(from, "dialled", () => there);
    from.replication.start();
    for (const listener of to.replication.accepted.listeners) listener.onOpen(back);
    for (const listener of from.replication.dialled.listeners) listener.onOpen(there);
  }
  publish(first);
  await pass(200);
  const serving = () => [leader, follower].map(({ machine }) => machine.replica(0).shard.isServing);
  return { world, manager, leader: leader.machine, follower: follower.machine, pass, publish, serving };
}

test("a leader under writes steps down when its successor has them all, and only a new term lets anybody serve", async () => {
  const { world, leader, follower, pass, publish, serving } = await setUp();
  publish(MARKED);
  for (let ms = 0; ms < 200; ms++, await pass(1)) if (serving()[0]) leader.write(0, 3, ms);
  await pass(2000);
  expect([serving(), world.told]).toEqual([[false, false], [[[TABLE, 0, 1]]]]);
  expect(leader.replica(0).last.index).toBeGreaterThan(3);
  expect(follower.replica(0).applied).toEqual(leader.replica(0).last);
  publish({ term: 2, leader: 1 });
  await pass(10);
  expect(serving()).toEqual([false, true]);
});

test("a fence ends by itself when the successor does not acknowledge the last entry", async () => {
  const { world, manager, leader, pass, publish, serving } = await setUp();
  manager.askGrant = async () => {
    world.isCut = true;
    leader.write(0);
    return 600;
  };
  publish(MARKED);
  await pass(100);
  expect(serving()).toEqual([false, false]);
  await pass(300);
  expect([serving(), world.told]).toEqual([[true, false], []]);
});

test("no fence begins before the mark is on disk, or while no manager answers", async () => {
  const { manager, pass, publish, serving } = await setUp();
  publish(MARKED, false);
  await pass(500);
  manager.askGrant = async () => 0;
  publish(MARKED);
  await pass(500);
  expect(serving()).toEqual([true, false]);
});

test.each([
  [{}, true],
  [MARKED, false],
])("after a start without managers, with the marks %o, it leads: %s", async (first, leads) => {
  const { pass, serving } = await setUp({ isConfirmed: false, first });
  await pass(3000);
  expect(serving()).toEqual([leads, false]);
});
