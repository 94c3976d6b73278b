import { GCProfiler } from "node:v8";
import { expect, onTestFinished, test, vi } from "vitest";
import { heapCollector } from "../../../node/base/process/heap-collector.ts";
import { CollectionLog } from "../../../node/limits/collection-log.ts";

const [collectAll, collectYoung] = [heapCollector(), heapCollector("young")];

function start() {
  const log = new CollectionLog();
  log.start();
  onTestFinished(() => log.stop());
  return { log, ask: () => new Promise<boolean>((resolve) => log.askIfMarking(resolve)) };
}

/** Allocates a buffer that is never written, and so takes no physical memory. About 64 MiB of them make V8 start marking. */
const newBuffer = () => Buffer.allocUnsafeSlow(8 * 1024 * 1024);

test("the GC log counts both full and young-generation collections when they end", async () => {
  const { log, ask } = start();
  for (const collect of [collectAll, collectYoung]) {
    const before = log.endedCount;
    collect();
    await ask();
    expect(log.endedCount).toBeGreaterThan(before);
  }
});

/** Makes V8 start a full garbage collection. Returns a function that reports whether the collection is still running. */
function beginMarking(): () => boolean {
  const witness = new GCProfiler();
  const held: Buffer[] = [];
  const seen: string[] = [];
  const isMarking = () => {
    seen.push(...witness.stop().statistics.map(({ gcType }) => gcType));
    witness.start();
    return seen.lastIndexOf("IncrementalMarking") > seen.lastIndexOf("MarkSweepCompact");
  };
  witness.start();
  collectAll();
  collectYoung();
  for (; !isMarking(); held.push(newBuffer())) expect(held.length).toBeLessThan(256);
  return () => {
    const result = isMarking();
    witness.stop();
    return result;
  };
}

test.each(["before the question", "just before the answer"])(
  "askIfMarking reports a running full GC that began %s",
  async (when) => {
    const { log, ask } = start();
    // V8 may finish the collection before `ask` returns. Repeat until one round has seen it still running.
    for (let round = 0, wasMarking = false; !wasMarking; round++) {
      expect(round).toBeLessThan(100);
      let isInProgress = when === "before the question" ? beginMarking() : undefined;
      setImmediate(() => {
        isInProgress ??= beginMarking();
      });
      const [reported, truth] = await new Promise<unknown[]>((resolve) =>
        log.askIfMarking((isMarking) => resolve([isMarking, isInProgress?.()])),
      );
      expect(reported).toBe(truth);
      wasMarking = reported === true;
    }
    collectAll();
    expect(await ask()).toBe(false);
  },
);

test("the GC profiler runs only while askIfMarking is pending", async () => {
  const [started, stopped] = [vi.spyOn(GCProfiler.prototype, "start"), vi.spyOn(GCProfiler.prototype, "stop")];
  onTestFinished(() => void vi.restoreAllMocks());
  const { ask } = start();
  expect(started).toHaveBeenCalledTimes(0);
  await ask();
  expect([started.mock.calls.length, stopped.mock.calls.length]).toEqual([1, 1]);
});
