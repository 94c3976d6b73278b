import { expect, test } from "vitest";
import { recordKey } from "../../../../node/engine/format/key-codec.ts";
import { HASHES, type LoadedRange, LoadedRanges, rangePiece } from "../../../../node/engine/reads/loaded-range.ts";
import { RecordPack } from "../../../../node/engine/reads/record-pack.ts";
import { EngineHarness, SLOT } from "../../../support/storage/engine-harness.ts";

const { engine } = await EngineHarness.open();
const space = engine.openSlot(SLOT, 1);

const from = (fromHash: number) => ({ space, keyspace: 0, fromHash });

function rangeOf(fromHash: number, hashes: readonly number[], limit: number) {
  const key = { buf: Buffer.from("k"), start: 0, end: 1 };
  const pack = new RecordPack();
  for (const hash of hashes)
    pack.add({ key: recordKey({ generation: 1, keyspace: 0 }, hash, key), value: Buffer.alloc(0) });
  return { space, keyspace: 0, generation: space.generation, settleCount: 0, fromHash, limit, pack };
}

function keep(...ranges: readonly LoadedRange[]): LoadedRanges {
  const kept = new LoadedRanges();
  for (const range of ranges) kept.add(range);
  return kept;
}

test("a range read that hit its limit covers only the hashes below its last hash", () => {
  const range = rangeOf(5, [5, 7, 9], 3);
  expect(rangePiece(range, 5)).toEqual({ pack: range.pack, from: 0, endHash: 9 });
  expect(rangePiece(range, 6).from).toBe(1);
  expect([4, 5, 8, 9].map((hash) => keep(range).find(from(hash)) === range)).toEqual([false, true, true, false]);
});

test("a range read that ended before its limit covers all remaining hashes", () => {
  const range = rangeOf(5, [5, 7], 3);
  expect(rangePiece(range, 8)).toEqual({ pack: range.pack, from: 2, endHash: HASHES });
  expect(keep(range).find(from(0xffffffff))).toBe(range);
});

test("rangePiece treats an undefined range as an empty database", () => {
  expect(rangePiece(undefined, 3)).toMatchObject({ pack: { count: 0 }, from: 0, endHash: HASHES });
});

test("the cache of loaded ranges returns the range that reaches farthest, and evicts the oldest when it is full", () => {
  const far = rangeOf(5, [5, 7, 100], 3);
  const near = rangeOf(6, [7, 8], 2);
  const kept = keep(far, near);
  expect([kept.find(from(6)), kept.find(from(100))]).toEqual([far, undefined]);
  const long = Array.from({ length: 70_000 }, (_, i) => 1000 + i);
  const [one, two] = [rangeOf(1000, long, 80_000), rangeOf(2000, long, 80_000)];
  kept.add(one);
  kept.add(two);
  expect([kept.find(from(5)), kept.find(from(1000)), kept.find(from(2000))]).toEqual([undefined, one, one]);
  kept.drop(one);
  expect(kept.find(from(2000))).toBe(two);
  space.settleCount++;
  expect([kept.find(from(2000)), kept.lastFrom(from(2000))]).toEqual([undefined, two]);
});
