import { expect, onTestFinished, test } from "vitest";
import { CollectionLog } from "../../../node/limits/collection-log.ts";
import { heapCollector } from "../../../node/limits/garbage-watch.ts";

test("tells at once that V8 has begun a full collection, and that collections have ended", () => {
  const [collectAll, collectYoung] = [heapCollector(), heapCollector("young")];
  const log = new CollectionLog();
  log.start();
  onTestFinished(() => log.stop());
  for (const collect of [collectAll, collectYoung]) {
    collect();
    expect(log.read().endedCount).toBeGreaterThan(0);
  }
  // V8 begins to mark when buffers have grown by some 64 MiB. These are never written to, so they take no memory.
  const held = [];
  while (!log.read().isMarking) {
    expect(held.length).toBeLessThan(256);
    held.push(Buffer.allocUnsafeSlow(8 * 1024 * 1024));
  }
  expect(log.read().isMarking).toBe(true);
  collectAll();
  expect(log.read().isMarking).toBe(false);
});
