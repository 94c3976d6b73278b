import { expect, test, vi } from "vitest";
import { Slab } from "../../../../node/engine/cache/slab.ts";
import { View } from "../../../../node/engine/transaction.ts";
import { describeTransaction, readText, writeText } from "../../../contract/transaction.contract.ts";
import { EngineHarness, TINY_CACHE_BYTES } from "../../../support/storage/engine-harness.ts";

describeTransaction("OverlayTransaction, all cached,", () => EngineHarness.open());

describeTransaction("OverlayTransaction, with a tiny cache,", () =>
  EngineHarness.open({ engine: { cacheBytes: TINY_CACHE_BYTES } }),
);

describeTransaction("OverlayTransaction, with a tiny cache and slow reads,", async () => {
  const harness = await EngineHarness.open({ engine: { cacheBytes: TINY_CACHE_BYTES } });
  harness.slowReads(1000);
  return harness;
});

test("a transaction reports its written keys and flushed databases before it commits", async () => {
  const harness = await EngineHarness.open();
  await harness.run((tx) => writeText(tx, "old", "1"));
  const tx = harness.engine.begin(harness.space, 1, 1);
  expect(tx.hasWrites).toBe(false);
  writeText(tx, "a", "1");
  writeText(tx, "b", "1");
  const touched: string[] = [];
  tx.forEachTouched((buf, start, end) => touched.push(buf.toString("utf8", start, end)));
  expect(touched).toEqual(["a", "b"]);
  expect([tx.hasWrites, tx.replaced.flushed]).toEqual([true, 0]);
  tx.flushAll();
  expect(tx.replaced.flushed).toBe(0xffff);
  tx.rollback();
  expect(await harness.run((next) => readText(next, "old"))).toBe("1");
});

test("reading a missing key in a new slot does not read the database", async () => {
  let reads = 0;
  const harness = await EngineHarness.open();
  harness.store.faults.onReadSync = () => reads++;
  await harness.run((tx) => {
    expect(readText(tx, "a")).toBeUndefined();
    writeText(tx, "a", "1");
    expect(readText(tx, "b")).toBeUndefined();
  });
  await harness.engine.flusher.flushAll();
  await harness.run((tx) => {
    expect(readText(tx, "c")).toBeUndefined();
    tx.readRecord(Buffer.from("a"), 0, 1, new View());
  });
  expect(reads).toBe(0);
});

test("a commit that fails halfway is fatal for the node, and none of its writes is flushed", async () => {
  const harness = await EngineHarness.open();
  const tx = harness.engine.begin(harness.space, 1, 1);
  for (const key of ["a", "b"]) writeText(tx, key, "1");
  const { allocate } = Slab.prototype;
  const failure = new RangeError("Array buffer allocation failed");
  const spy = vi.spyOn(Slab.prototype, "allocate").mockImplementation(function (this: Slab, sizeBytes) {
    if (this.liveBytes > 0) throw failure;
    return allocate.call(this, sizeBytes);
  });
  expect(() => tx.commit()).toThrow(failure);
  spy.mockRestore();
  expect(harness.failures).toEqual([failure]);
  await expect(harness.close()).rejects.toMatchObject({ code: "StoreFailed" });
  const again = await EngineHarness.open({ store: harness.store });
  expect(again.engine.storedSlots()).toEqual([]);
  await again.close();
});

test("a failed rollback is fatal for the node", async () => {
  const harness = await EngineHarness.open();
  await harness.run((tx) => writeText(tx, "a", "1"));
  await harness.engine.flusher.flushAll();
  const again = await harness.crash();
  const tx = again.engine.begin(again.space, 1, 1);
  readText(tx, "a");
  const spy = vi.spyOn(Slab.prototype, "allocate").mockImplementation(() => {
    throw new RangeError("Array buffer allocation failed");
  });
  expect(() => tx.rollback()).toThrow("allocation");
  spy.mockRestore();
  expect(again.failures).toHaveLength(1);
});
