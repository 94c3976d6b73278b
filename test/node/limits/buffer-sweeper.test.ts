import { expect, onTestFinished, test } from "vitest";
import { noteChunk } from "../../../node/base/network/large-reads.ts";
import { BufferSweeper } from "../../../node/limits/buffer-sweeper.ts";

const MIB = 1024 * 1024;

async function start() {
  const heap = { isMarking: false, endedCount: 0, askedCount: 0, youngCount: 0 };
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
  });
  await sweeper.start();
  onTestFinished(() => sweeper.stop());
  return { heap, sweeper };
}

test.each([
  ["page-sized entries", 256, MIB, 4],
  ["many tiny entries", 1024, 1024, 4],
  ["too few entries for any GC", 1, 100, 0],
])(
  "the sweeper triggers young-generation GCs according to the size and number of entries read: %s",
  async (_, count, sizeBytes, youngCount) => {
    const { heap, sweeper } = await start();
    for (let slice = 0; slice < 12; slice++) sweeper.noteEntries(count, sizeBytes);
    expect(heap).toMatchObject({ youngCount });
  },
);

test.each([
  [64 * 1024, 4],
  [1024, 0],
])(
  "reading 12 MiB from sockets in chunks of %i bytes triggers %i young-generation GCs",
  async (chunkBytes, youngCount) => {
    const { heap } = await start();
    const chunk = Buffer.alloc(chunkBytes);
    for (let sizeBytes = 0; sizeBytes < 12 * MIB; sizeBytes += chunkBytes) noteChunk(chunk);
    expect(heap.youngCount).toBe(youngCount);
  },
);

test("the sweeper triggers no GC during a full GC, or if V8 has just run one itself", async () => {
  const { heap, sweeper } = await start();
  heap.isMarking = true;
  sweeper.noteEntries(1, 3 * MIB);
  Object.assign(heap, { isMarking: false, endedCount: 1 });
  sweeper.noteEntries(1, 3 * MIB);
  expect(heap.youngCount).toBe(0);
  sweeper.noteEntries(1, 3 * MIB);
  expect(heap.youngCount).toBe(1);
});

test("the sweeper does not even query the GC state while V8 keeps collecting by itself, or after stop()", async () => {
  const { heap, sweeper } = await start();
  for (let count = 0; count < 10; count++) {
    heap.endedCount++;
    sweeper.noteEntries(1, 3 * MIB);
  }
  await sweeper.stop();
  sweeper.noteEntries(1, 3 * MIB);
  expect(heap).toMatchObject({ askedCount: 0, youngCount: 0 });
});
