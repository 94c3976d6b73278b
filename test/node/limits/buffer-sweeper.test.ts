import { expect, onTestFinished, test } from "vitest";
import { noteChunk } from "../../../node/base/network/large-reads.ts";
import { BufferSweeper } from "../../../node/limits/buffer-sweeper.ts";

const MIB = 1024 * 1024;

async function start() {
  const heap = { isMarking: false, endedCount: 0, askedCount: 0, youngCount: 0, fullCount: 0 };
  const askIfMarking = (then: (isMarking: boolean) => void) => {
    heap.askedCount++;
    then(heap.isMarking);
  };
  const sweeper = new BufferSweeper({
    log: Object.assign(heap, { start() {}, stop() {}, askIfMarking }),
    collectYoung: () => {
      heap.youngCount++;
      heap.endedCount++;
    },
    collectAll: () => heap.fullCount++,
  });
  await sweeper.start();
  onTestFinished(() => sweeper.stop());
  return { heap, sweeper };
}

test.each([
  ["pages", 256, MIB, 4],
  ["tiny entries, by their number", 1024, 1024, 4],
  ["a trickle", 1, 100, 0],
])("twelve slices of %s", async (_, count, sizeBytes, youngCount) => {
  const { heap, sweeper } = await start();
  for (let slice = 0; slice < 12; slice++) sweeper.noteEntries(count, sizeBytes);
  expect(heap).toMatchObject({ youngCount, fullCount: 0 });
});

test.each([
  [64 * 1024, 4],
  [1024, 0],
])("12 MiB from sockets in chunks of %i bytes are swept %i times", async (chunkBytes, youngCount) => {
  const { heap } = await start();
  const chunk = Buffer.alloc(chunkBytes);
  for (let sizeBytes = 0; sizeBytes < 12 * MIB; sizeBytes += chunkBytes) noteChunk(chunk);
  expect(heap.youngCount).toBe(youngCount);
});

test("nothing is swept while a full collection is under way, or where V8 has collected by itself", async () => {
  const { heap, sweeper } = await start();
  heap.isMarking = true;
  sweeper.noteEntries(1, 3 * MIB);
  Object.assign(heap, { isMarking: false, endedCount: 1 });
  sweeper.noteEntries(1, 3 * MIB);
  expect(heap.youngCount).toBe(0);
  sweeper.noteEntries(1, 3 * MIB);
  expect(heap.youngCount).toBe(1);
});

test("the collector is not asked while V8 collects by itself, nor after the sweeper has stopped", async () => {
  const { heap, sweeper } = await start();
  for (let count = 0; count < 10; count++) {
    heap.endedCount++;
    sweeper.noteEntries(1, 3 * MIB);
  }
  await sweeper.stop();
  sweeper.noteEntries(1, 3 * MIB);
  expect(heap).toMatchObject({ askedCount: 0, youngCount: 0 });
});

test("what only a full collection frees asks for one after each 32 MiB", async () => {
  const { heap, sweeper } = await start();
  for (let count = 0; count < 80; count++) sweeper.noteAbandoned(MIB);
  expect(heap).toMatchObject({ youngCount: 0, fullCount: 2 });
});
