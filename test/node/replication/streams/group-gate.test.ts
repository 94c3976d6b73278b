/** Tests how a follower handles multi-slot transactions. The test acts as the leader, and sends the entries of a real one. */

import { beforeEach, expect, it, vi } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { nextTurn } from "../../../../node/base/clock.ts";
import { silentLogger } from "../../../../node/base/log.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { hashLayout } from "../../../../node/meta/slot.ts";
import { ReplicationFollower } from "../../../../node/replication/streams/follower.ts";
import type { FollowerStream } from "../../../../node/replication/streams/follower-stream.ts";
import { ReplyWriter } from "../../../../node/resp/reply.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";
import { ReplicaMachine } from "../../../support/replication/replica-machine.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";
import { waitFor } from "../../../support/wait-for.ts";

const TERM = 2;
const channel = { peer: nodeIdOf(1), hasBulkRoom: true, isOpen: true, send() {}, sendUrgent() {} };

let leader: ReplicaMachine;
let own: ReplicaMachine;
let clock: VirtualClock;
let follower: ReplicationFollower;
let silentSinceMs: number | undefined;
/** The leader of each slot in the topology. */
let leaders: NodeId[];

const streamOf = (slot: number) => follower.streamOf(TABLE, slot) as FollowerStream;
const indexes = () => [0, 1].map((slot) => own.replica(slot).last.index);
const torn = () => follower.statuses().map(({ isTorn }) => isTorn);

async function start(slotCount: number) {
  [leader, own] = [await ReplicaMachine.withReplicas(slotCount), await ReplicaMachine.withReplicas(slotCount, 1001)];
  clock = new VirtualClock();
  silentSinceMs = undefined;
  leaders = Array.from({ length: slotCount }, () => channel.peer);
  const deps = { clock, logger: silentLogger, random: () => 0, epoch: () => 1, defer: queueMicrotask, onLost() {} };
  follower = new ReplicationFollower({
    ...deps,
    findLog: (table, slot) => own.host.find(table, slot),
    wantsTogether: () => true,
    listSiblings: (_, slot) => [...leaders.keys()].filter((other) => leaders[other] === leaders[slot]),
    heardMs: () => silentSinceMs ?? clock.monotonicMs(),
  });
  follower.onOpen(channel);
  for (let slot = 0; slot < slotCount; slot++) await leader.replica(slot).becomeLeader(TERM);
}

function transact(slots: number, argv: Argv) {
  const step = { command: commandNamed(argv.text(0)), argv };
  leader.replica(0).shard.executeAll(
    {
      steps: [step],
      table: {
        ...hashLayout(slots),
        hasOrderedKeys: false,
        isTogether: true,
      },
    },
    new ReplyWriter(testMemory),
  );
}

beforeEach(async () => {
  await start(2);
  transact(2, Argv.of("mset", "a", 1, "b", 2));
  leader.write(0);
  leader.plane.executors.endTurn();
});

async function follow(slots: number[], isFetch = false) {
  for (const slot of slots) {
    own.replica(slot).becomeFollower(TERM);
    await follower.follow(own.replica(slot), TERM, { node: channel.peer, isFetch });
  }
}

/** Sends the entries that the slot's stream lacks. Without `withEntries`, sends only the leader's last index. */
async function send(slot: number, withEntries = true) {
  const log = leader.replica(slot);
  const entries = withEntries ? (log.entriesFrom(streamOf(slot).takenIndex + 1, 1e6) ?? []) : [];
  streamOf(slot).onBinlogSync({ term: TERM, lastIndex: log.last.index, entries });
  await nextTurn();
}

it("a follower holds back a multi-slot transaction's entry until the other slot's entry arrives", async () => {
  await follow([0, 1]);
  await send(1, false);
  await send(0);
  await clock.advanceAsync(60_000);
  await nextTurn();
  expect(indexes()).toEqual([0, 0]);
  await send(1);
  expect([indexes(), torn()]).toEqual([
    [2, 1],
    [false, false],
  ]);
});

it("the work to check a multi-slot transaction grows only linearly with its number of slots", async () => {
  const slots = Array.from({ length: 128 }, (_, slot) => slot);
  const groupCount = 5;
  await start(slots.length);
  for (let count = 0; count < groupCount; count++) transact(slots.length, Argv.of("swapdb", 0, 1));
  leader.plane.executors.endTurn();
  await follow(slots);
  const lookups = vi.spyOn(follower, "streamOf");
  for (const slot of slots.slice(0, -1)) await send(slot);
  await clock.advanceAsync(150);
  await send(slots.length - 1);
  expect(slots.map((slot) => own.replica(slot).last.index)).toEqual(slots.map(() => groupCount));
  expect(lookups.mock.calls.length).toBeLessThan(5 * groupCount * slots.length);
});

it("held-back entries are discarded when the link closes", async () => {
  await follow([0, 1]);
  await send(0);
  follower.onClose(channel);
  await clock.advanceAsync(60_000);
  await nextTurn();
  expect([indexes(), torn()]).toEqual([
    [0, 0],
    [false, false],
  ]);
});

it("if one slot's stream does not open, the others proceed, and that slot is marked torn until it catches up", async () => {
  await follow([0, 1]);
  await send(0);
  await clock.advanceAsync(1200);
  await nextTurn();
  await send(1, false);
  expect([indexes(), torn()]).toEqual([
    [2, 0],
    [false, true],
  ]);
  await send(1);
  expect([indexes(), torn()]).toEqual([
    [2, 1],
    [false, false],
  ]);
});

it("no part of a transaction is appended if the leader goes silent before the other slot's stream opens", async () => {
  await follow([0, 1]);
  await send(0);
  silentSinceMs = clock.monotonicMs();
  await clock.advanceAsync(5000);
  await nextTurn();
  expect([indexes(), torn()]).toEqual([
    [0, 0],
    [false, false],
  ]);
});

it("truncating one slot's log marks all slots of the table as torn", async () => {
  await follow([0, 1]);
  for (const slot of [0, 1]) await send(slot);
  streamOf(0).reopen();
  streamOf(0).onProbe({ term: TERM, positions: [{ term: 0, index: 0, crc: 0 }] });
  await waitFor(() => indexes()[0] === 0);
  expect([indexes()[1], torn()]).toEqual([1, [true, true]]);
});

it("a snapshot of one slot marks every slot as torn until that slot catches up again", async () => {
  await follow([0, 1]);
  for (const slot of [0, 1]) await send(slot);
  follower.gate.noteJump(own.replica(0));
  await send(1, false);
  expect(torn()).toEqual([true, true]);
  await clock.advanceAsync(200);
  await send(1, false);
  expect(torn()).toEqual([true, false]);
});

it("a snapshot of one slot does not tear a slot that had another leader then", async () => {
  await follow([0, 1]);
  for (const slot of [0, 1]) await send(slot);
  leaders[0] = nodeIdOf(2);
  follower.gate.noteJump(own.replica(0));
  leaders[1] = nodeIdOf(2);
  expect(torn()).toEqual([true, false]);
});

it.each([0, 1])("a slot that a snapshot has torn stays torn when slot %i changes its leader", async (changed) => {
  await follow([0, 1]);
  for (const slot of [0, 1]) await send(slot);
  follower.gate.noteJump(own.replica(0));
  leaders[changed] = nodeIdOf(2);
  expect(torn()).toEqual([true, true]);
});

it("a candidate never appends part of a transaction, and detects when the rest cannot arrive", async () => {
  await follow([0], true);
  await send(0);
  await clock.advanceAsync(60_000);
  expect(follower.gate.isAtDeadEnd(streamOf(0))).toBe(false);
  await own.replica(1).becomeLeader(TERM + 1);
  await clock.advanceAsync(200);
  await nextTurn();
  expect([indexes(), follower.gate.isAtDeadEnd(streamOf(0))]).toEqual([[0, 0], true]);
});
