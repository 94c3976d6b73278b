import assert from "node:assert";
import { expect, test } from "vitest";
import { hash32 } from "../../../../node/base/bytes/hash.ts";
import { type RecordType, writeRecordHeader } from "../../../../node/engine/format/record-format.ts";
import { BYTES_PER_KEY, SlotStubs } from "../../../../node/engine/stubs/slot-stubs.ts";

const NOW_MS = 1_800_000_000_000;
/** More than one part can hold. */
const COUNT = 20_000;

/** Returns the key with this number, and a record whose type, expiry and length follow from `version`. */
function describeKey(number: number, version = number) {
  const buf = Buffer.from(`key ${number}`);
  const header = Buffer.alloc(9);
  const expireAtMs = version % 3 === 0 ? 0 : NOW_MS + (version - COUNT / 2) * 10_000_019;
  const end = writeRecordHeader(header, 0, { type: ((version % 8) + 1) as RecordType, isTree: false, expireAtMs });
  const stub = { value: header.subarray(0, end), sizeBytes: 0x7fff - version };
  const key = { buf, start: 0, end: buf.length };
  return { hash: hash32({ k0: 1, k1: 2 }, buf, 0, buf.length), key, stub, record: { ...stub, buf: header, start: 0 } };
}

function fill(keyCount: number) {
  const memory = {
    sizeBytes: 0,
    tryTake: (sizeBytes: number) => {
      memory.sizeBytes += sizeBytes;
      return true;
    },
    release: (sizeBytes: number) => {
      memory.sizeBytes -= sizeBytes;
    },
  };
  const stubs = new SlotStubs({ generation: 1, keyCount, isComplete: true }, NOW_MS, memory);
  const keys = Array.from({ length: COUNT }, (_, number) => describeKey(number));
  for (const { hash, key, record } of keys) assert(stubs.put(hash, key, record));
  return { memory, stubs, keys };
}

test.each([0, COUNT])("stubs that were planned for %i keys are found, replaced and removed", (keyCount) => {
  const { memory, stubs, keys } = fill(keyCount);
  const fullBytes = memory.sizeBytes;
  expect(fullBytes).toBeLessThan((keyCount === 0 ? 1.3 : 1.02) * BYTES_PER_KEY * COUNT);
  for (const [number, { hash, key }] of keys.entries()) if (number % 10 > 1) stubs.remove(hash, key);
  for (const [number, { hash, key }] of keys.entries())
    if (number % 10 === 1) stubs.put(hash, key, describeKey(number, number + 1).record);
  for (const [number, { hash, key }] of keys.entries()) {
    const expected = number % 10 > 1 ? undefined : describeKey(number, number + (number % 10)).stub;
    assert.deepStrictEqual(stubs.find(hash, key), expected);
  }
  expect(memory.sizeBytes).toBeLessThan(fullBytes / 2);
  stubs.free();
  expect(memory.sizeBytes).toBe(0);
});

test("freeing some memory drops the stubs of the highest hashes, and asks for a sweep of just those", () => {
  const { stubs, keys } = fill(COUNT);
  expect(stubs.sweepFrom).toBeUndefined();
  stubs.free(1);
  const fromHash = stubs.sweepFrom?.readUInt32BE(9) ?? 0;
  expect(fromHash / 2 ** 32).toBeCloseTo(4 / 5);
  for (const { hash, key } of keys) assert.equal(stubs.find(hash, key) === undefined, hash > fromHash);
});
