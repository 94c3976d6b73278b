/** Tests when the disk reclaimer compacts, using a model of a database. real-files.test.ts uses the real engines. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import { COMPACT_STEP_BYTES } from "../../../../node/engine/cleanup/garbage.ts";
import { generationRange } from "../../../../node/engine/format/key-codec.ts";
import type { BlobFile } from "../../../../node/engine/rocksdb/blob-files.ts";
import type { StoreRange } from "../../../../node/engine/store/store.ts";
import { CHECK_EVERY_MS, DiskReclaimer } from "../../../../node/storage/space/disk-reclaimer.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";
import { ManualClock } from "./manual-clock.ts";

const MIB = 1024 * 1024;

/** Models a node with three slots of 1,000 records of 1 MiB each. A compaction frees the deleted records in its range. */
async function startNode() {
  let records = [1, 2, 3].flatMap((generation) =>
    Array.from({ length: 1000 }, (_, i) => {
      const key = Buffer.concat([generationRange(generation).gte, Buffer.from([1, i >> 2, (i % 4) * 64])]);
      return { generation, key, isDeleted: false };
    }),
  );
  const countBefore = (bound: Buffer): number => {
    let [low, high] = [0, records.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (records[middle]?.key.compare(bound) === -1) low = middle + 1;
      else high = middle;
    }
    return low;
  };
  const isIn = (key: Buffer, { gte, lt }: StoreRange): boolean => key.compare(gte) >= 0 && key.compare(lt) < 0;
  const approximateSize = async ({ gte, lt }: StoreRange) => (countBefore(lt) - countBefore(gte)) * MIB;
  const live = (generation: number) => records.filter((one) => one.generation === generation && !one.isDeleted);
  const disk = { state: "Ok", sizeBytes: 4000 * MIB, availableBytes: 500 * MIB };
  const model = { slots: [1, 2, 3], recordBytes: MIB, stepMs: 0, blobs: [] as BlobFile[] };
  const steps: number[] = [];
  const clock = new ManualClock();
  const compactUnchecked = async (range: StoreRange): Promise<void> => {
    steps.push(await approximateSize(range));
    clock.nowMs += model.stepMs;
    records = records.filter(({ key, isDeleted }) => !isDeleted || !isIn(key, range));
  };
  const unused = () => expect.unreachable("the model has no dead blobs");
  const [directory, warn] = [makeFolder(), vi.fn()];
  const start = async () => {
    const started = new DiskReclaimer({
      directory,
      clock,
      log: { info: () => {}, warn },
      disk: () => disk,
      slotSizes: () => new Map(model.slots.map((one) => [one, live(one).length * model.recordBytes])),
      isDeleted: async (generation) => live(generation).length === 0,
      deletedCount: () => 0,
      flush: async () => {},
      store: {
        approximateSize,
        compactUnchecked,
        newBatch: unused,
        write: unused,
        compactAll: unused,
        fileUse: async () => ({ sstBytes: records.length * MIB, blobs: model.blobs, unfinishedBytes: 0 }),
      },
    });
    await started.start();
    return started;
  };
  let reclaimer = await start();
  onTestFinished(() => reclaimer.stop());
  return {
    disk,
    model,
    steps,
    warn,
    request: () => reclaimer.request(),
    restart: async (peaksFile?: string) => {
      await reclaimer.stop();
      if (peaksFile !== undefined) writeFileSync(join(directory, "slot-peaks.json"), peaksFile);
      reclaimer = await start();
    },
    deleteEvery: (nth: number, generation: number): void => {
      for (const [i, record] of live(generation).entries()) record.isDeleted = i % nth === 0;
    },
    /** Runs `count` periodic checks of the reclaimer, and returns the MiB on disk afterwards. */
    check: async (count = 1): Promise<number> => {
      for (let i = 0; i < count; i++) {
        await clock.fire(CHECK_EVERY_MS);
        await nextTurn();
      }
      return records.length;
    },
  };
}

const sum = (sizes: readonly number[]) => sizes.reduce((total, size) => total + size, 0);

test("a slot that has shrunk is compacted once, in bounded steps, after its deletes have stopped", async () => {
  const { steps, deleteEvery, check } = await startNode();
  deleteEvery(2, 2);
  expect([await check(), await check(), await check(5)]).toEqual([3000, 2500, 2500]);
  expect(sum(steps)).toBe(1000 * MIB);
  expect(Math.max(...steps)).toBe(COMPACT_STEP_BYTES + MIB);
});

test("a small number of deletes triggers a compaction only when the disk is full", async () => {
  const { disk, deleteEvery, check } = await startNode();
  deleteEvery(20, 1);
  expect(await check(3)).toBe(3000);
  disk.state = "Low";
  expect(await check(3)).toBe(3000);
  disk.state = "Full";
  expect(await check()).toBe(2950);
});

test("a compaction that could fill the disk is postponed, with one warning", async () => {
  const { disk, model, deleteEvery, check, warn } = await startNode();
  Object.assign(disk, { state: "Full", availableBytes: 100 * MIB });
  deleteEvery(2, 3);
  expect(await check(3)).toBe(3000);
  disk.availableBytes = 300 * MIB;
  model.blobs = [{ number: 1, liveBytes: 250 * MIB, deadBytes: 0 }];
  expect(await check()).toBe(3000);
  expect(warn).toHaveBeenCalledTimes(1);
  disk.availableBytes = 400 * MIB;
  expect(await check()).toBe(2500);
});

test("a dropped slot is compacted once its keys are deleted", async () => {
  const { model, steps, deleteEvery, check } = await startNode();
  model.slots = [1, 3];
  await check(3);
  expect(steps).toEqual([]);
  deleteEvery(1, 2);
  expect(await check(2)).toBe(2000);
});

test("deletes from before a restart still trigger a compaction", async () => {
  const { deleteEvery, check, restart } = await startNode();
  await check();
  deleteEvery(2, 2);
  await restart();
  expect(await check(2)).toBe(2500);
});

test.each(["", "null", '{"peaks":[[1,"x"],[2,-1],[]],"compactedBytes":{}}'])(
  "if the reclaimer's state file is invalid, deletes are inferred from the database's size: %j",
  async (text) => {
    const { deleteEvery, check, restart } = await startNode();
    for (const generation of [1, 2]) deleteEvery(1, generation);
    await restart(text);
    expect(await check(2)).toBe(1000);
  },
);

test("files that stay oversized after a compaction are not compacted again, even after a restart", async () => {
  const { model, steps, check, restart } = await startNode();
  model.recordBytes = MIB / 4;
  await restart("");
  await check(4);
  await restart();
  await check(4);
  expect(sum(steps)).toBe(3000 * MIB);
});

test("COMPACT always compacts, but repeated requests take at most a fifth of the time", async () => {
  const { model, steps, deleteEvery, check, request } = await startNode();
  deleteEvery(100, 1);
  model.stepMs = 250;
  request();
  expect(await check()).toBe(2990);
  const stepCount = steps.length;
  const pauseCount = Math.ceil((4 * stepCount * model.stepMs) / CHECK_EVERY_MS);
  for (let i = 1; i < pauseCount; i++) {
    request();
    await check();
  }
  expect(steps).toHaveLength(stepCount);
  await check();
  expect(steps).toHaveLength(2 * stepCount);
});
