import { expect, onTestFinished, test } from "vitest";
import { nextTurn } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { COMPACT_STEP_BYTES } from "../../../node/engine/cleanup/garbage.ts";
import { generationRange } from "../../../node/engine/format/key-codec.ts";
import type { StoreRange } from "../../../node/engine/store/store.ts";
import { DiskReclaimer } from "../../../node/limits/disk-reclaimer.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

const MIB = 1024 * 1024;

/** Three slots of 1,000 records of 1 MiB. A compaction drops the deleted records in its range from the files. */
async function startNode() {
  let records = [1, 2, 3].flatMap((generation) =>
    Array.from({ length: 1000 }, (_, i) => {
      const key = Buffer.concat([generationRange(generation).gte, Buffer.from([1, i >> 2, (i % 4) * 64])]);
      return { generation, key, isDeleted: false };
    }),
  );
  const isIn = (key: Buffer, { gte, lt }: StoreRange): boolean => key.compare(gte) >= 0 && key.compare(lt) < 0;
  const approximateSize = async (range: StoreRange) => records.filter(({ key }) => isIn(key, range)).length * MIB;
  const live = (generation: number) => records.filter((one) => one.generation === generation && !one.isDeleted);
  const disk = { state: "Ok", sizeBytes: 4000 * MIB, availableBytes: 500 * MIB };
  const steps: number[] = [];
  const clock = new VirtualClock();
  const compact = async (range: StoreRange): Promise<void> => {
    steps.push(await approximateSize(range));
    records = records.filter(({ key, isDeleted }) => !isDeleted || !isIn(key, range));
  };
  const reclaimer = new DiskReclaimer({
    clock,
    log: silentLogger,
    disk: () => disk,
    slotSizes: () => new Map([1, 2, 3].map((generation) => [generation, live(generation).length * MIB])),
    store: { approximateSize, compact },
  });
  await reclaimer.start();
  onTestFinished(() => reclaimer.stop());
  return {
    disk,
    steps,
    deleteEvery: (nth: number, generation: number): void => {
      for (const [i, record] of live(generation).entries()) record.isDeleted = i % nth === 0;
    },
    /** Runs one check, and returns the MiB on disk. */
    check: async (): Promise<number> => {
      clock.advance(5000);
      await nextTurn();
      return records.length;
    },
  };
}

test("on a full disk, the slot that has shrunk is compacted once, in bounded steps", async () => {
  const { disk, steps, deleteEvery, check } = await startNode();
  deleteEvery(2, 2);
  expect(await check()).toBe(3000);
  disk.state = "Full";
  expect([await check(), await check()]).toEqual([2500, 2500]);
  expect(steps.reduce((sum, size) => sum + size)).toBe(1000 * MIB);
  expect(Math.max(...steps)).toBe(COMPACT_STEP_BYTES + MIB);
});

test("a few deletes are worth a compaction only when the disk is full", async () => {
  const { disk, deleteEvery, check } = await startNode();
  disk.state = "Low";
  deleteEvery(20, 1);
  expect(await check()).toBe(3000);
  disk.state = "Full";
  expect(await check()).toBe(2950);
});

test("no compaction starts that could fill the disk", async () => {
  const { disk, deleteEvery, check } = await startNode();
  Object.assign(disk, { state: "Full", availableBytes: 100 * MIB });
  deleteEvery(2, 3);
  expect(await check()).toBe(3000);
  disk.availableBytes = 300 * MIB;
  expect(await check()).toBe(2500);
});
