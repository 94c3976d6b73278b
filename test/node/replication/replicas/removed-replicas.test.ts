import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { silentLogger } from "../../../../node/base/log.ts";
import { replicaId } from "../../../../node/meta/ids.ts";
import type { SlotAssignment, Topology } from "../../../../node/meta/topology/topology.ts";
import type { AskedHistory } from "../../../../node/replication/replicas/histories.ts";
import { RemovedReplicas } from "../../../../node/replication/replicas/removed-replicas.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { ReplicaMachine } from "../../../support/replication/replica-machine.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const OTHER = { id: replicaId(2), node: nodeIdOf(2) };
const NEW_HERE = { id: replicaId(3), node: nodeIdOf(1) };
/** The term history of a new leader that has only three of the five entries of term 1. */
const SHORTER = [
  { term: 1, index: 3 },
  { term: 2, index: 9 },
];

/** Creates a former leader with five entries, whose replica was removed. `slot` overrides the slot's new assignment. */
async function removedLeader(slot: Partial<SlotAssignment> = {}) {
  const machine = await ReplicaMachine.withReplicas(1);
  const log = machine.replica(0);
  await log.becomeLeader(1);
  machine.write(0, 5);
  await nextTurn();
  const clock = new VirtualClock();
  const assignments = new Map([[TABLE, [{ term: 2, leader: 0, replicas: [OTHER], ...slot }]]]);
  const topology = { tables: new Map(), assignments } as unknown as Topology;
  const leader = { answer: "unanswered" as AskedHistory };
  const removed = new RemovedReplicas({
    self: nodeIdOf(1),
    clock,
    logger: silentLogger,
    random: () => 0,
    onCompared() {},
    source: { current: () => topology },
    histories: { ask: async () => leader.answer },
  });
  const passMinute = async () => {
    for (let second = 0; second < 60; second++) {
      await clock.advanceAsync(1000);
      await nextTurn();
    }
    return { isKept: removed.isKept(log), lostCount: machine.plane.lostEntryCount };
  };
  return { machine, log, removed, leader, assignments, passMinute };
}

test("a removed replica is kept until the leader has answered and its lost writes are saved", async () => {
  const { machine, log, removed, leader, passMinute } = await removedLeader();
  expect(removed.needsComparison(log)).toBe(true);
  removed.compare(log);
  expect(await passMinute()).toEqual({ isKept: true, lostCount: 0 });
  machine.disk.files.failWriteWith = "ENOSPC";
  leader.answer = SHORTER;
  expect(await passMinute()).toEqual({ isKept: true, lostCount: 0 });
  machine.disk.files.failWriteWith = undefined;
  expect(await passMinute()).toEqual({ isKept: false, lostCount: 2 });
  expect(removed.needsComparison(log)).toBe(false);
});

test("a removed replica saves no lost writes if the leader has all its entries", async () => {
  const { log, removed, leader, passMinute } = await removedLeader();
  leader.answer = [{ term: 1, index: 5 }];
  removed.compare(log);
  expect(await passMinute()).toEqual({ isKept: false, lostCount: 0 });
});

test("a removed replica is not checked for lost writes if its slot's term is unchanged or its table is deleted", async () => {
  const same = await removedLeader({ term: 1 });
  expect(same.removed.needsComparison(same.log)).toBe(false);
  const { log, removed, assignments, passMinute } = await removedLeader();
  removed.compare(log);
  assignments.clear();
  expect(await passMinute()).toEqual({ isKept: false, lostCount: 0 });
});

test("if no leader answers, a removed replica that blocks a new voter saves all its keys as lost writes", async () => {
  const { machine, log, removed, passMinute } = await removedLeader({ replicas: [OTHER, NEW_HERE] });
  removed.compare(log);
  expect(await passMinute()).toEqual({ isKept: false, lostCount: 1 });
  expect(machine.disk.files.list("/data/lost-writes")).toEqual([`${TABLE}-0-1-5-keys-1.log`]);
});
