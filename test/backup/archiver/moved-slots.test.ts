/** A slot's only replica moves while the archiver is behind. The archiver releases the old replica only once that leaves no gap. */

import { expect, test } from "vitest";
import { type ArchiverWorld, SLOTS } from "../../support/backup/archiver-world.ts";
import { failStore, startWorld } from "../../support/backup/started-archiver.ts";

const countReleased = (world: ArchiverWorld) => world.archivers.at(-1)?.archiver.report.releasedReplicas?.length;

/** Writes, and moves all slots from node 0 to node 1, which gets a snapshot and so lacks those entries. Returns the writes' time. */
async function moveAfterWrites(world: ArchiverWorld): Promise<number> {
  const timeMs = await world.write(50, { isReplicated: false });
  for (const slot of world.slots) await world.recopy(world.machine(1), slot);
  Object.assign(world, { holders: [0, 1], leaving: 0 });
  await world.failOver(1);
  return timeMs;
}

/** Removes the old replicas as soon as they are released, and replaces the archiver, which forgets all that it has not stored. */
async function expectNoGap(world: ArchiverWorld, timeMs: number): Promise<void> {
  await world.until(() => countReleased(world) === SLOTS);
  world.archivers[0]?.kill();
  Object.assign(world, { holders: [1], leaving: undefined, epoch: world.epoch + 1 });
  world.startArchiver();
  const nowMs = await world.write(3, { isReplicated: false });
  await world.archived();
  expect(world.report?.windows).toHaveLength(1);
  expect((await world.restore(timeMs)).positions).toEqual(world.positionsAt(timeMs));
  expect(await world.restore(nowMs)).toEqual(await world.current());
}

test("an archiver that was down during a move waits for the old replica, even if that is unreachable at first", async () => {
  const { world, running } = await startWorld();
  running.kill();
  const timeMs = await moveAfterWrites(world);
  world.startArchiver();
  const reconnect = world.cut(0);
  await world.until(() => world.report?.problem?.reason === "LeaderUnreachable");
  expect(countReleased(world)).toBe(0);
  reconnect();
  await expectNoGap(world, timeMs);
});

test("the old replica is not released while its entries are fetched but not stored", async () => {
  const { world, running } = await startWorld();
  const reconnect = world.cut(0);
  const repair = failStore(world);
  const timeMs = await moveAfterWrites(world);
  reconnect();
  await world.until(() => running.archiver.backlogBytes > 0 && world.report?.problem?.reason === "StoreUnavailable");
  await world.clock.advanceAsync(5000);
  expect(countReleased(world)).toBe(0);
  repair();
  await expectNoGap(world, timeMs);
});

test("if the old replica stays unreachable, the archiver accepts the gap and opens a new window", async () => {
  const { world } = await startWorld();
  world.cut(0);
  await moveAfterWrites(world);
  await world.until(() => world.report?.windows.length === 2 && countReleased(world) === SLOTS);
});
