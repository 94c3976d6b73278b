import { expect, test } from "vitest";
import { heapCollector } from "../../../node/base/process/heap-collector.ts";
import { collectInSteps, GarbageWatch } from "../../../node/limits/garbage-watch.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { waitFor } from "../../support/wait-for.ts";

const MIB = 1024 * 1024;

async function watch(bufferBytes: () => number) {
  const clock = new VirtualClock();
  let count = 0;
  const service = new GarbageWatch({ clock, bufferBytes, knownBytes: () => 1000 * MIB, collect: () => count++ });
  await service.start();
  const countAfter = (ms: number) => {
    clock.advance(ms);
    return count;
  };
  return { service, countAfter };
}

test("no GC is forced while buffer memory is only slightly above the amount known to be in use", async () => {
  const { countAfter } = await watch(() => 1064 * MIB);
  expect(countAfter(60_000)).toBe(0);
});

test("a lasting excess of buffer memory forces one GC, and further GCs are rare if it frees nothing", async () => {
  let bytes = 1300 * MIB;
  const { countAfter, service } = await watch(() => bytes);
  expect(countAfter(1000)).toBe(0);
  expect(countAfter(1000)).toBe(1);
  expect(countAfter(10_000)).toBe(1);
  expect(countAfter(2_000)).toBe(2);
  bytes = 1010 * MIB;
  expect(countAfter(60_000)).toBe(2);
  bytes = 1300 * MIB;
  await service.stop();
  expect(countAfter(60_000)).toBe(2);
});

test("a short peak of buffer memory forces no GC", async () => {
  let pollCount = 0;
  const { countAfter } = await watch(() => (pollCount++ % 2 === 0 ? 1300 : 1000) * MIB);
  expect(countAfter(60_000)).toBe(0);
});

test.each([
  ["at once", heapCollector()],
  ["in steps", collectInSteps],
])("a forced GC frees unreferenced buffers when it runs %s", async (_, collect) => {
  let held: Buffer[] | undefined = Array.from({ length: 10 }, () => Buffer.alloc(10 * MIB));
  const before = process.memoryUsage().arrayBuffers;
  expect(held.length).toBe(10);
  held = undefined;
  collect();
  // Poll, because V8 frees the buffers on another thread.
  await waitFor(() => before - process.memoryUsage().arrayBuffers > 80 * MIB);
});

test("a young-generation GC frees recently allocated buffers", async () => {
  const collectYoung = heapCollector("young");
  heapCollector()();
  for (let count = 0; count < 4; count++) Buffer.allocUnsafeSlow(MIB);
  const before = process.memoryUsage().arrayBuffers;
  collectYoung();
  await waitFor(() => before - process.memoryUsage().arrayBuffers > 3 * MIB);
});
