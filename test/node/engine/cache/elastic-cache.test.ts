import { expect, test } from "vitest";
import { View } from "../../../../node/engine/transaction.ts";
import { readText, writeText } from "../../../contract/transaction.contract.ts";
import { EngineHarness } from "../../../support/storage/engine-harness.ts";

const MIB = 1024 * 1024;
const CACHE_BYTES = 16 * MIB;
const COUNT = 7000;

const textOf = (i: number) => `${i}:`.padEnd(2000, String(i % 10));

async function openFull(): Promise<EngineHarness> {
  const harness = await EngineHarness.open({ engine: { cacheBytes: CACHE_BYTES, dirtyLimitBytes: CACHE_BYTES / 2 } });
  await harness.run((tx) => {
    for (let i = 0; i < COUNT; i++) writeText(tx, `k${i}`, textOf(i));
  });
  await harness.engine.flusher.flushAll();
  expect(harness.engine.stats.cacheBytes).toBeGreaterThan(13 * MIB);
  return harness;
}

async function expectAll(harness: EngineHarness, expected: (i: number) => string): Promise<void> {
  for (let i = 0; i < COUNT; i++) expect(await harness.run((tx) => readText(tx, `k${i}`))).toBe(expected(i));
}

test("a cache that was shrunk to its minimum size grows again only after allow()", async () => {
  const harness = await openFull();
  const { elasticCache } = harness.engine;
  elasticCache.shrinkTo(0);
  expect(elasticCache.sizeBytes).toBeGreaterThan(3 * MIB);
  await expectAll(harness, textOf);
  expect(elasticCache.sizeBytes).toBeLessThan(5.5 * MIB);
  elasticCache.allow(100 * MIB);
  await expectAll(harness, textOf);
  expect(elasticCache.sizeBytes).toBeGreaterThan(13 * MIB);
  await harness.close();
});

test("shrinking the cache during a transaction keeps the records that the transaction uses", async () => {
  const harness = await openFull();
  const { elasticCache } = harness.engine;
  const isUsed = (i: number) => i % 200 === 0;
  const isDirty = (i: number) => i % 20 === 7;
  const used = Array.from({ length: COUNT }, (_, i) => i).filter(isUsed);
  await harness.run((tx) => {
    for (let i = 0; i < COUNT; i++) if (isDirty(i)) writeText(tx, `k${i}`, textOf(i + 1));
  });
  await harness.run((tx) => {
    const views = used.map((i) => {
      const [key, view] = [Buffer.from(`k${i}`), new View()];
      tx.readRecord(key, 0, key.length, view);
      writeText(tx, `k${i}`, textOf(i + 1));
      return view;
    });
    const read = () => views.map(({ buf, start, end }) => buf.toString("latin1", start, end));
    const before = read();
    elasticCache.shrinkTo(0);
    expect(elasticCache.sizeBytes).toBeLessThan(6 * MIB);
    expect(read()).toEqual(before);
  });
  await harness.engine.flusher.flushAll();
  await expectAll(harness, (i) => textOf(isUsed(i) || isDirty(i) ? i + 1 : i));
  await harness.close();
});

test("shrinking the cache keeps dirty entries and throttles writes instead", async () => {
  const harness = await openFull();
  const { elasticCache, flusher } = harness.engine;
  await harness.run((tx) => {
    for (let i = 0; i < 1500; i++) writeText(tx, `k${i}`, textOf(i + 1));
  });
  expect(flusher.writeDelayMs()).toBe(0);
  elasticCache.shrinkTo(0);
  expect(flusher.writeDelayMs()).toBeGreaterThan(0);
  await expectAll(harness, (i) => textOf(i < 1500 ? i + 1 : i));
  await harness.close();
});

test("capping the cache below half of its size makes write throttling start earlier", async () => {
  const harness = await openFull();
  const { elasticCache, flusher } = harness.engine;
  await harness.run((tx) => {
    for (let i = 0; i < 1500; i++) writeText(tx, `k${i}`, textOf(i + 1));
  });
  elasticCache.setCeiling(CACHE_BYTES / 2);
  expect(flusher.writeDelayMs()).toBe(0);
  elasticCache.setCeiling(CACHE_BYTES / 4);
  expect(flusher.writeDelayMs()).toBeGreaterThan(0);
  await harness.close();
});
