/**
 * Tests the total time budget of background work on a real data plane. Steps cost virtual time, so machine speed does not matter.
 */

import { expect, test } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import type { ReplicaId } from "../../../node/meta/ids.ts";
import { TestDataPlane, TestDisk } from "../../support/storage/test-data-plane.ts";
import { TABLE } from "../../support/storage/test-log.ts";

const MIB = 1024 * 1024;
const OPTIONS = { cacheBytes: 32 * MIB, segmentBytes: 32 * MIB };
const LED_COUNT = 4;
const SLOTS = Array.from({ length: 16 }, (_, i) => LED_COUNT + i);
const KEY_COUNT = 400;
/** The cost of replaying one entry, expiring one key, or adding one record to a flush. 500 such steps take 5 ms. */
const STEP_MS = 0.01;

async function fill(node: TestDataPlane, slots: readonly number[], ...options: readonly string[]): Promise<void> {
  for (const slot of slots) for (let i = 0; i < KEY_COUNT; i++) await node.run(slot, "SET", `k${i}`, "v", ...options);
  await node.endTurn();
}

test("log replay in 16 slots, a flush and expiry share one time budget per tick", async () => {
  const leader = await new TestDataPlane(new TestDisk(), OPTIONS).lead(LED_COUNT + SLOTS.length);
  await fill(leader, SLOTS);
  const node = await new TestDataPlane(new TestDisk(), OPTIONS).lead(LED_COUNT);
  const { engine, replicas } = node.plane;
  await fill(node, [0, 1], "PX", "1");
  await engine.flusher.flushAll();
  await fill(node, [2, 3]);
  node.clock.stall(10);
  await node.endTurn();
  for (const slot of [0, 1]) node.replica(slot).shard.advanceTime();
  await node.endTurn();
  await replicas.create(SLOTS.map((slot) => ({ table: TABLE, slot, replica: (100 + slot) as ReplicaId })));

  const ticks: string[][] = [[]];
  const step = (kind: string) => {
    node.clock.stall(STEP_MS);
    ticks.at(-1)?.push(kind);
  };
  engine.expirer.listeners.push(() => step("expiry"));
  const { store } = node.disk;
  const newBatch = store.newBatch.bind(store);
  store.newBatch = () => {
    const batch = newBatch();
    const put = batch.put.bind(batch);
    batch.put = (...record) => {
      step("flush");
      put(...record);
    };
    return batch;
  };
  for (const slot of SLOTS) {
    const follower = node.replica(slot);
    const replay = follower.shard.replay.bind(follower.shard);
    follower.shard.replay = (...entry) => {
      step("replay");
      return replay(...entry);
    };
    follower.becomeFollower(leader.replica(slot).term);
    follower.appendFromLeader(leader.replica(slot).entriesFrom(1, MIB) ?? []);
  }

  const expire = async () => {
    while (!(await engine.expirer.runRound()));
  };
  let isDone = false;
  void Promise.all([engine.flusher.flushAll(), expire(), node.endTurn()]).then(() => {
    isDone = true;
  });
  while (!isDone || SLOTS.some((slot) => node.replica(slot).applied.index < node.replica(slot).last.index)) {
    expect(ticks.length).toBeLessThan(1000);
    await nextTurn();
    ticks.push([]);
  }
  const counts = Object.groupBy(ticks.flat(), (kind) => kind);
  expect([counts.replay?.length, counts.expiry?.length]).toEqual([SLOTS.length * KEY_COUNT, 2 * KEY_COUNT]);
  expect(counts.flush?.length).toBeGreaterThan(2 * KEY_COUNT);
  // A tick of the test overlaps two ticks of `TimeAccount`. Each allows 500 steps, plus one batch of 200 entries.
  expect(Math.max(...ticks.map(({ length }) => length))).toBeLessThanOrEqual(2 * (500 + 200));
  expect(node.fatals).toEqual([]);
});
