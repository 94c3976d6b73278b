import { expect, test } from "vitest";
import { ExpiryClock } from "../../../../node/shard/time/expiry-clock.ts";
import { settle } from "../../../support/clocks/virtual-clock.ts";
import { leadSlots, type TestDataPlane } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

async function withDue(...dueInMs: readonly number[]) {
  const node = await leadSlots();
  const { clock } = node;
  // Disable the data plane's own expiry clock and expirer, so that they do not interfere with the test.
  node.plane.setActiveExpiry(false);
  for (const [slot, inMs] of dueInMs.entries()) {
    const space = node.plane.engine.slot(TABLE, slot);
    if (space) space.nextExpiryMs = clock.wallMs() + inMs;
  }
  return { node, clock, expiry: new ExpiryClock({ clock, shards: node.plane.executors }) };
}

function indexes(node: TestDataPlane): readonly number[] {
  return [0, 1, 2].map((slot) => node.replica(slot).last.index);
}

test("a slot with an expired key logs one no-op to advance its time, and then one every 5 s while the key remains", async () => {
  const { node, clock, expiry } = await withDue(1000, 5000);
  expiry.start();
  await clock.advanceAsync(600);
  expect(indexes(node)).toEqual([0, 0, 0]);
  await clock.advanceAsync(3000);
  expect(indexes(node)).toEqual([1, 0, 0]);
  expect(node.shard(0).state.nowMs).toBeGreaterThanOrEqual(node.shard(0).data.nextExpiryMs);
  await clock.advanceAsync(2000);
  expect(indexes(node)).toEqual([1, 1, 0]);
  await clock.advanceAsync(1000);
  expect(indexes(node)).toEqual([2, 1, 0]);
  const { pendingCount } = clock;
  expiry.stop();
  expect(clock.pendingCount).toBe(pendingCount - 1);
});

test("no expiry no-op is logged on a follower, on a fenced leader or on a full disk", async () => {
  const { node, clock, expiry } = await withDue(1000, 1000, 1000);
  clock.advance(2000);
  node.shard(0).setRole("follower");
  node.shard(1).setFenced(true);
  node.plane.room.noteFailedWrite("ENOSPC");
  expiry.tick();
  await settle();
  expect(indexes(node)).toEqual([0, 0, 0]);
  node.plane.room.makeRoom();
  expiry.tick();
  await settle();
  expect(indexes(node)).toEqual([0, 0, 1]);
  expect(expiry.entryCount).toBe(1);
  const again = await (await node.restart()).leadAll();
  expect(again.shard(2).state).toEqual(node.shard(2).state);
});

test("no expiry no-op is logged while active expiry is disabled", async () => {
  const { node, clock, expiry } = await withDue(1000);
  clock.advance(2000);
  expiry.isEnabled = false;
  expiry.tick();
  await settle();
  expect(indexes(node)).toEqual([0, 0, 0]);
});
