import { expect, test, vi } from "vitest";
import { OperatingError } from "../../../../node/base/errors.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";

const MIB = 1024 * 1024;
const TEXT = Array.from({ length: 7000 }, (_, i) => `${i}`.padEnd(1024, "t")).join("");
/** For each case, the key that the database already has before the large value is written. */
const BEFORE = {
  "the slot was never flushed": undefined,
  "another key is already stored": "other",
  "the value's first pages are already stored": "k",
};

function start(disk = new TestDisk()): Promise<TestDataPlane> {
  return new TestDataPlane(disk, { cacheBytes: 256 * MIB }).lead(1);
}

async function startWithDirtyValue(storedKey: string | undefined): Promise<TestDataPlane> {
  const node = await start();
  if (storedKey !== undefined) {
    await node.run(0, "SET", storedKey, TEXT.slice(0, 50_000));
    await node.plane.save();
  }
  await node.run(0, "APPEND", "k", storedKey === "k" ? TEXT.slice(50_000) : TEXT);
  await node.endTurn();
  return node;
}

async function collect({ plane }: TestDataPlane): Promise<void> {
  await plane.save();
  while (!(await plane.engine.garbage.runRound()));
}

async function countStored({ disk }: TestDataPlane): Promise<number> {
  return (await disk.store.iterate({ gte: Buffer.alloc(1), lt: Buffer.from([255]) }).next(10_000)).length;
}

/** Crashes the node. Checks that the value is complete after the restart, and that deleting it leaves none of its pages. */
async function expectRecovery(dying: TestDataPlane): Promise<void> {
  const node = await start(await dying.die());
  await collect(node);
  expect((await node.run(0, "GET", "k")) === `$${TEXT.length}\r\n${TEXT}\r\n`).toBe(true);
  await node.run(0, "DEL", "k", "other");
  await collect(node);
  expect([await countStored(node), node.fatals]).toEqual([2, []]);
}

test.each(Object.entries(BEFORE))("a large value is flushed in batches below 4 MiB: %s", async (_, storedKey) => {
  const node = await startWithDirtyValue(storedKey);
  const write = vi.spyOn(node.disk.store, "write");
  await node.plane.save();
  expect(Math.max(...write.mock.calls.map(([batch]) => batch.sizeBytes))).toBeLessThan(4 * MIB);
  await expectRecovery(node);
});

test.each(Object.entries(BEFORE))(
  "a crash between the batches of a large value loses no data and leaks no pages: %s",
  async (_, storedKey) => {
    const node = await startWithDirtyValue(storedKey);
    const { faults } = node.disk.store;
    let count = 0;
    faults.beforeWrite = async () => {
      if (++count === 3) throw new OperatingError("StoreFailed", "the disk is gone");
    };
    await expect(node.plane.save()).rejects.toThrow("could not be written");
    await expectRecovery(node);
  },
);

test.each(["FLUSHDB", "DEL k"])(
  "deleting a large value in the middle of its flush leaks no pages: %s",
  async (line) => {
    const node = await startWithDirtyValue("k");
    let count = 0;
    node.disk.store.faults.beforeWrite = async () => {
      if (++count === 1) await node.run(0, ...line.split(" "));
    };
    await node.plane.save();
    await collect(node);
    expect([await countStored(node), node.plane.engine.stats.dirtyBytes, node.fatals]).toEqual([2, 0, []]);
  },
);
