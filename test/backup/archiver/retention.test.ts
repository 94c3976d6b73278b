/**
 * Tests that retention deletes nothing early because of a wrong clock.
 * It must also keep the objects that a restore started within the last day may need.
 */

import { expect, test } from "vitest";
import { baseDoneKey } from "../../../backup/archive/names.ts";
import { ArchiverWorld, DAY_MS } from "../../support/backup/archiver-world.ts";
import { awaitRetention } from "../../support/backup/await-retention.ts";
import { PlannedRestore, restoredIndexes, writeAndStore } from "../../support/backup/planned-restore.ts";

const HOUR_MS = 3_600_000;
const OPTIONS = { retentionMs: 2 * DAY_MS, copyEveryMs: 6 * HOUR_MS };

/** Advances the clock hour by hour, and archives one log object in each hour. */
async function pass(world: ArchiverWorld, hours: number): Promise<void> {
  for (let hour = 0; hour < hours; hour++) {
    await awaitRetention(world, () => {
      world.clock.stall(HOUR_MS);
      return writeAndStore(world, 1);
    });
  }
}

async function startWorld(): Promise<{ world: ArchiverWorld; timeMs: number; indexes: number[] }> {
  const world = await ArchiverWorld.create();
  await world.write();
  await awaitRetention(world, () => world.startArchiver(OPTIONS));
  await world.archived();
  const timeMs = await world.write();
  await pass(world, 16);
  return { world, timeMs, indexes: await restoredIndexes(world, { timeMs }) };
}

async function restart(world: ArchiverWorld, options = OPTIONS): Promise<void> {
  await world.archivers[0]?.stop();
  await awaitRetention(world, () => world.startArchiver(options));
}

const listCopies = (world: ArchiverWorld) =>
  [...world.store.objects.keys()].filter((key) => key.endsWith(baseDoneKey("")));

test.each([
  ["the archiver's clock", { archiver: 30 * DAY_MS }, 5 * 6],
  ["the clocks of the archiver and the nodes", { archiver: 30 * DAY_MS, nodes: [30 * DAY_MS, 0, 0] }, 5 * 6],
  ["all clocks", { archiver: 30 * DAY_MS, nodes: [30 * DAY_MS, 0, 0], store: 30 * DAY_MS }, 3 * 6],
])("retention deletes nothing early, even across restarts, with %s a month ahead", async (_, offsetsMs, hours) => {
  const { world, timeMs, indexes } = await startWorld();
  const copies = listCopies(world);
  Object.assign(world.offsetsMs, offsetsMs);
  for (let left = hours; left > 0; left -= 6) {
    await pass(world, 6);
    if (left === 12) await restart(world);
  }
  expect(listCopies(world)).toEqual(expect.arrayContaining(copies));
  expect(await restoredIndexes(world, { timeMs })).toEqual(indexes);
});

test.each([
  ["its moment leaves the window", OPTIONS, 30],
  ["the retention is shortened", { ...OPTIONS, retentionMs: HOUR_MS }, 12],
])(
  "a restore in progress has a day to finish before it fails with MomentExpired, after %s",
  async (_, options, hours) => {
    const { world, timeMs, indexes } = await startWorld();
    await pass(world, hours);
    const restore = await PlannedRestore.begin(world, { timeMs });
    await restart(world, options);
    await pass(world, 18);
    await restart(world, options);
    await pass(world, 2);
    await expect(restoredIndexes(world, { timeMs })).rejects.toMatchObject({ code: "TimeOutsideWindow" });
    expect(await restore.finish()).toEqual(indexes);
    expect(await restoredIndexes(world, { timeMs }, restore.plan.moment)).toEqual(indexes);
    await pass(world, 36);
    await expect(restore.finish()).rejects.toMatchObject({ code: "MomentExpired" });
    await expect(restoredIndexes(world, { timeMs }, restore.plan.moment)).rejects.toMatchObject({
      code: "MomentExpired",
    });
  },
);

test("the archiver reports ClockWrong if a leader's clock is an hour ahead", async () => {
  const world = await ArchiverWorld.create();
  world.startArchiver();
  await writeAndStore(world);
  expect(world.report?.problem).toBeUndefined();
  world.offsetsMs.nodes[0] = HOUR_MS;
  await writeAndStore(world);
  expect(world.report?.problem).toMatchObject({ reason: "ClockWrong" });
});

test("retention keeps the last window of a table whose archiving has stalled, however old that window is", async () => {
  const { world, timeMs, indexes } = await startWorld();
  await world.archivers[0]?.stop();
  world.clock.stall(10 * DAY_MS);
  await awaitRetention(world, () => {
    world.startArchiver(OPTIONS);
    world.cut(0);
  });
  for (let day = 0; day < 3; day++) await awaitRetention(world, () => world.clock.stall(DAY_MS));
  expect(await restoredIndexes(world, { timeMs })).toEqual(indexes);
});
