/** Tests that the pages that a large flush writes in advance are deleted again if the flush never completes. */

import { expect, test } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import { longText, TestRun } from "../../../support/storage/test-run.ts";

const MIB = 1024 * 1024;
const start = (disk = new TestDisk()) => new TestDataPlane(disk, { cacheBytes: 256 * MIB, segmentBytes: MIB }).lead(1);

async function countStored(node: TestDataPlane): Promise<number> {
  await node.plane.save();
  while (!(await node.plane.engine.garbage.runRound()));
  return (await node.disk.store.iterate({ gte: Buffer.alloc(1), lt: Buffer.of(255) }).next(100_000)).length;
}

/** Sets a large value and flushes it; `interrupt` runs before its third batch. */
async function flushInterrupted(node: TestDataPlane, interrupt: () => void): Promise<void> {
  await node.run(0, "SET", "large", longText(7 * MIB));
  await node.endTurn();
  let count = 0;
  node.disk.store.faults.beforeWrite = async () => {
    if (++count === 3) interrupt();
  };
  await node.plane.save().catch(() => undefined);
}

test("the pages of an interrupted flush are deleted if their log entry is truncated after the crash", async () => {
  const leader = await start();
  await leader.run(0, "SET", "kept", longText(4 * MIB));
  await leader.endTurn();
  const before = [await countStored(leader), await leader.replica(0).digest()];
  await flushInterrupted(leader, () => {
    throw new OperatingError("StoreFailed", "the power is gone");
  });
  const follower = new TestDataPlane(await leader.die(), { hasPeers: () => true });
  await follower.plane.start();
  follower.replica(0).becomeFollower(5);
  expect((await follower.replica(0).cutBehind({ index: 1 })).kind).toBe("cut");
  expect([await countStored(follower), await follower.replica(0).digest()]).toEqual(before);
});

test("dropping a slot during its first flush deletes the pages that were already written", async () => {
  const node = await start();
  let dropped: Promise<void> | undefined;
  await flushInterrupted(node, () => {
    dropped = node.plane.engine.dropSlot(TABLE, 0);
  });
  await dropped;
  expect(await countStored(node)).toBeLessThan(3);
});

test("at startup, a half-written staging file is deleted before the database is opened", async () => {
  const node = await start();
  const staged = () => node.disk.files.list("/data/binlog").filter((name) => name.endsWith(".staged"));
  const run = new TestRun(node.replica(0).shard, ["SET", "large", longText(9 * MIB)]);
  while (staged().length === 0) await run.step();
  const disk = await node.die();
  let seen: unknown;
  disk.store.faults.beforeOpen = async () => {
    seen = staged();
  };
  await start(disk);
  expect(seen).toEqual([]);
});
