/** Tests that a snapshot copy never takes the free disk space of its source node below the watermark. */

import { expect, test, vi } from "vitest";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";

const MIB = 1024 * 1024;
const WATERMARK_MIB = 512;
const stopped = {
  code: "SourceDiskShort",
  message: expect.stringMatching(/copy was stopped.*enlarge the source's disk/),
};

/** Starts a leader with `roomMib` of free space above its watermark. Copying its slot takes several reads. */
async function startSource(roomMib: number) {
  const disk = new TestDisk();
  const node = await new TestDataPlane(disk, { watermarkBytes: WATERMARK_MIB * MIB, segmentBytes: MIB }).lead(1);
  for (let i = 0; i < 100; i++) await node.run(0, "SET", `key${i}`, "x".repeat(20_000));
  await node.endTurn();
  const setRoom = (mib: number, seconds = 0) => {
    disk.files.freeBytes = (WATERMARK_MIB + mib) * MIB;
    node.clock.advance(1000 * seconds);
  };
  const wait = async (mib: number, seconds: number) => {
    for (let i = 0; i < seconds; i++) {
      setRoom(mib, 1);
      await node.endTurn();
    }
  };
  await wait(roomMib, 11);
  const open = () => node.replica(0).openSnapshot();
  return { disk, setRoom, wait, open };
}

async function countRest(source: { next(maxBytes: number): Promise<readonly unknown[]> }): Promise<number> {
  let count = 0;
  for (let entries = await source.next(1); entries.length > 0; entries = await source.next(1)) count += entries.length;
  return count;
}

test.each([
  [10_000, 300, 250],
  [200, 110, 90],
  [-100, -150, -170],
])(
  "a source that starts with %i MiB of free space keeps sending a snapshot at %i MiB, and stops at %i MiB",
  async (start, enough, short) => {
    const { setRoom, open } = await startSource(start);
    const [first, second] = [await open(), await open()];
    setRoom(enough);
    expect(await countRest(first)).toBeGreaterThanOrEqual(100);
    await second.next(1);
    setRoom(short);
    await expect(countRest(second)).rejects.toMatchObject(stopped);
    await Promise.all([first.close(), second.close()]);
  },
);

test("low disk space on the source permanently closes a snapshot, even if its receiver is not reading", async () => {
  const { disk, wait, open } = await startSource(10_000);
  const iterate = vi.spyOn(disk.store, "iterate");
  const source = await open();
  const close = vi.spyOn(iterate.mock.results.at(-1)?.value, "close");
  await wait(100, 1);
  expect(close).toHaveBeenCalledOnce();
  await wait(10_000, 1);
  await expect(countRest(source)).rejects.toMatchObject(stopped);
  await source.close();
});

test("a snapshot cannot start while the source's disk is low and still filling", async () => {
  const { wait, open } = await startSource(400);
  await wait(200, 1);
  await expect(open()).rejects.toMatchObject({ message: expect.stringMatching(/200 MiB left.*cannot start/) });
  await wait(200, 10);
  expect(await countRest(await open())).toBeGreaterThanOrEqual(100);
});

test("a snapshot starts immediately if the source's disk is already below the watermark", async () => {
  const { wait, open } = await startSource(400);
  await wait(-50, 1);
  expect(await countRest(await open())).toBeGreaterThanOrEqual(100);
});
