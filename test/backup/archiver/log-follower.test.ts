/** Tests that the last entries of a table's log are archived when nodes stop, the table is deleted, or the archiver stops too. */

import { expect, test } from "vitest";
import { OperatingError } from "../../../node/base/errors.ts";
import { ALL_TABLES } from "../../../node/wire/replication/archive.ts";
import { ArchiverWorld, ORDERS } from "../../support/backup/archiver-world.ts";

async function startWorld() {
  const world = await ArchiverWorld.create();
  await world.write();
  const running = world.startArchiver();
  await world.archived();
  return { world, running };
}

/** Simulates a clean shutdown: the node stops serving clients, waits for the archiver, and disconnects. */
async function stopNode(world: ArchiverWorld, node: number): Promise<void> {
  for (const slot of world.slots) world.machine(node).replica(slot).setFenced(true);
  await world.finish(world.endsOf(node).finish(ALL_TABLES));
  world.cut(node);
}

test.each([[[0, 1, 2]], [[2, 1, 0]]])(
  "the leader's last unreplicated write is restorable after the nodes stop in the order %j",
  async (order) => {
    const { world, running } = await startWorld();
    const before = order.slice(0, order.indexOf(world.leader));
    for (const node of before) await stopNode(world, node);
    const lastMs = await world.write(3, { isReplicated: false });
    for (const node of order.slice(before.length)) await stopNode(world, node);
    await running.stop();
    expect(await world.restore(lastMs)).toEqual(await world.current());
  },
);

test("an archiver that is signalled to stop first keeps archiving while a node is shutting down", async () => {
  const { world, running } = await startWorld();
  const stopped = running.signalStop();
  await world.clock.advanceAsync(1000);
  world.endsOf(0).announceStop();
  const untilMs = world.clock.wallMs() + 20_000;
  await world.until(() => world.clock.wallMs() > untilMs);
  const lastMs = await world.write();
  for (const node of [0, 1, 2]) await stopNode(world, node);
  await world.finish(stopped);
  expect(await world.restore(lastMs)).toEqual(await world.current());
});

test.each([0, 500, 1000, 1500, 1900])(
  "a stopping archiver waits for the nodes' last writes if the managers stop %i ms after its stop signal",
  async (afterMs) => {
    const { world, running } = await startWorld();
    const stopped = running.signalStop();
    await world.clock.advanceAsync(afterMs);
    world.isManagerUp = false;
    const untilMs = world.clock.wallMs() + 4000;
    await world.until(() => world.clock.wallMs() > untilMs);
    const lastMs = await world.write();
    for (const node of [0, 1, 2]) await stopNode(world, node);
    await world.finish(stopped);
    expect(await world.restore(lastMs)).toEqual(await world.current());
  },
);

test.each([
  { isManagerUp: true, limitMs: 3000 },
  { isManagerUp: false, limitMs: 8000 },
])(
  "if no node is shutting down, a stopping archiver follows the log for at most $limitMs ms",
  async ({ isManagerUp, limitMs }) => {
    const { world, running } = await startWorld();
    world.isManagerUp = isManagerUp;
    const stopped = running.signalStop();
    await world.clock.advanceAsync(1900);
    expect(running.archiver.report.tables).toHaveLength(1);
    await world.clock.advanceAsync(limitMs + 100 - 1900);
    expect(running.archiver.report.tables).toEqual([]);
    await world.finish(stopped);
  },
);

test("a stopping archiver does not wait forever for a node whose shutdown hangs", async () => {
  const { world, running } = await startWorld();
  world.endsOf(0).announceStop();
  const lastMs = await world.write();
  await running.stop();
  expect(await world.restore(lastMs)).toEqual(await world.current());
});

test("after the leader stops, the window excludes its last write while a running follower could still take over", async () => {
  const { world, running } = await startWorld();
  const lastMs = await world.write();
  for (const node of [0, 1]) await stopNode(world, node);
  await running.stop();
  await expect(world.restore(lastMs)).rejects.toThrow("a window with");
});

test("the last write before a shutdown is restorable even if one node was already down", async () => {
  const { world, running } = await startWorld();
  world.cut(2);
  const lastMs = await world.write();
  for (const node of [0, 1]) await stopNode(world, node);
  await running.stop();
  expect(await world.restore(lastMs)).toEqual(await world.current());
});

test("if the nodes stop during an outage of the object store, the archiver stores their last writes afterwards", async () => {
  const { world, running } = await startWorld();
  world.store.before = () => {
    throw new OperatingError("StoreUnavailable", "the store answers 503");
  };
  const lastMs = await world.write();
  for (const node of [0, 1, 2]) await stopNode(world, node);
  world.store.before = () => undefined;
  await running.stop();
  expect(await world.restore(lastMs)).toEqual(await world.current());
});

test.each([
  ["deleted", undefined],
  ["no longer archived", { ...ORDERS, isArchived: undefined }],
])("a table's last write is restorable if, right after that write, the table is %s", async (_what, table) => {
  const { world, running } = await startWorld();
  for (const node of [0, 1, 2]) world.endsOf(node).apply(world.topology);
  const lastMs = await world.write();
  world.table = table;
  world.epoch++;
  for (const node of [0, 1, 2]) world.endsOf(node).apply(world.topology);
  if (table === undefined) {
    for (const slot of world.slots) world.machine(0).replica(slot).setFenced(true);
    await world.finish(Promise.all([0, 1, 2].map((node) => world.endsOf(node).finish(ORDERS.id))));
  }
  await world.until(() => running.archiver.report.tables.length === 0);
  await running.stop();
  expect(await world.restore(lastMs)).toEqual(await world.current());
});
