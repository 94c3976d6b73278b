/**
 * Compares the sketches with exact models. A sketch may overestimate a key's use after collisions, but never underestimate it.
 */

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

test("RecencySketch ranks keys by their last use, even after its epoch counter has wrapped many times", () => {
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

test("an unused key does not appear recently used when the epoch counter wraps around", () => {
  const sketch = new RecencySketch(0);
  const [old = 0, ...others] = drawHashes(20);
  sketch.touch(old, 0);
  for (let nowMs = 1; nowMs < 10_000; nowMs++) {
    sketch.touch(others[nowMs % others.length] as number, nowMs);
    assert(sketch.rankOf(old) <= 0, `at ${nowMs} it ranks at ${sketch.rankOf(old)}`);
  }
});

test.each([new RecencySketch(0), new FrequencySketch()])(
  "a sketch remembers which key was used after it is enlarged: case %#",
  (sketch) => {
    const [used = 0, unused = 0] = drawHashes(2);
    sketch.touch(used, 1);
    sketch.fit(100_000, MIB);
    expect(sketch.rankOf(used)).toBeGreaterThan(sketch.rankOf(unused));
    expect(sketch.coldnessOf(sketch.rankOf(unused), 10)).toBeGreaterThanOrEqual(
      sketch.coldnessOf(sketch.rankOf(used), 10),
    );
  },
);

test("constantly used keys count as recent even if they are too few to advance the sketch's epoch", () => {
  const sketch = new RecencySketch(0);
  const hashes = drawHashes(3);
  for (let nowMs = 0; nowMs <= 60_000; nowMs += 500) for (const hash of hashes) sketch.touch(hash, nowMs);
  expect(sketch.coldnessOf(sketch.rankOf(hashes[0] as number), 60_100)).toBeLessThan(500);
});

test("FrequencySketch's counters saturate instead of overflowing, and decay over time", () => {
  const sketch = new FrequencySketch();
  const [popular = 0, ...others] = drawHashes(50);
  for (let i = 0; i < 1000; i++) sketch.touch(popular);
  expect(sketch.rankOf(popular)).toBeGreaterThanOrEqual(127);
  for (let i = 0; i < 40_000; i++) sketch.touch(others[i % others.length] as number);
  expect(sketch.rankOf(popular)).toBe(0);
});

test("a sketch stays within its memory budget for any number of keys", () => {
  const cells = new SketchCells().resized(1e9, 3 * MIB);
  expect(cells?.bytes.length).toBe(2 * MIB);
  expect(cells?.resized(2e9, 3 * MIB)).toBeUndefined();
  expect(cells?.resized(1e9, MIB)?.bytes.length).toBe(MIB);
});
