/** The sketches against exact models: they may overrate a key that shares its cells, and must never underrate one. */

import assert from "node:assert/strict";
import { expect, test } from "vitest";
import { Prng } from "../../../../node/base/prng.ts";
import { FrequencySketch } from "../../../../node/quota/core/frequency-sketch.ts";
import { RecencySketch } from "../../../../node/quota/core/recency-sketch.ts";
import { SketchCells } from "../../../../node/quota/core/use-sketch.ts";
import { seedOr } from "../../../support/random-budget.ts";

const MIB = 1024 * 1024;

function drawHashes(count: number): number[] {
  const random = new Prng(seedOr(1));
  return Array.from({ length: count }, () => random.nextUint32());
}

test("keys rank by their last use, also after the epochs have come round many times", () => {
  const sketch = new RecencySketch(0);
  sketch.fit(2000, MIB);
  const hashes = drawHashes(200_000);
  for (const [nowMs, hash] of hashes.entries()) sketch.touch(hash, nowMs);
  const epochMs = 2000 / 16;
  let exactCount = 0;
  for (let usedMs = hashes.length - 2000; usedMs < hashes.length; usedMs++) {
    const rank = sketch.rankOf(hashes[usedMs] as number);
    assert(rank >= usedMs - epochMs - 1, `the key of ${usedMs} ranks at ${rank}`);
    if (rank <= usedMs) exactCount++;
  }
  expect(exactCount).toBeGreaterThan(1900);
});

test("a key that is never used again does not look recent when its epoch's number returns", () => {
  const sketch = new RecencySketch(0);
  const [old = 0, ...others] = drawHashes(20);
  sketch.touch(old, 0);
  for (let nowMs = 1; nowMs < 10_000; nowMs++) {
    sketch.touch(others[nowMs % others.length] as number, nowMs);
    assert(sketch.rankOf(old) <= 0, `at ${nowMs} it ranks at ${sketch.rankOf(old)}`);
  }
});

test.each([new RecencySketch(0), new FrequencySketch()])("growing keeps what was known: %#", (sketch) => {
  const [used = 0, unused = 0] = drawHashes(2);
  sketch.touch(used, 1);
  sketch.fit(100_000, MIB);
  expect(sketch.rankOf(used)).toBeGreaterThan(sketch.rankOf(unused));
  expect(sketch.coldnessOf(sketch.rankOf(unused), 10)).toBeGreaterThanOrEqual(
    sketch.coldnessOf(sketch.rankOf(used), 10),
  );
});

test("a few keys that are used again and again stay warm, although their epoch never ends", () => {
  const sketch = new RecencySketch(0);
  const hashes = drawHashes(3);
  for (let nowMs = 0; nowMs <= 60_000; nowMs += 500) for (const hash of hashes) sketch.touch(hash, nowMs);
  expect(sketch.coldnessOf(sketch.rankOf(hashes[0] as number), 60_100)).toBeLessThan(500);
});

test("counts stop at 255 and fade", () => {
  const sketch = new FrequencySketch();
  const [popular = 0, ...others] = drawHashes(50);
  for (let i = 0; i < 1000; i++) sketch.touch(popular);
  expect(sketch.rankOf(popular)).toBeGreaterThanOrEqual(127);
  for (let i = 0; i < 40_000; i++) sketch.touch(others[i % others.length] as number);
  expect(sketch.rankOf(popular)).toBe(0);
});

test("the cells stay within their memory, however many keys there are", () => {
  const cells = new SketchCells().resized(1e9, 3 * MIB);
  expect(cells?.bytes.length).toBe(2 * MIB);
  expect(cells?.resized(2e9, 3 * MIB)).toBeUndefined();
  expect(cells?.resized(1e9, MIB)?.bytes.length).toBe(MIB);
});
