import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Prng } from "../../../node/base/prng.ts";
import { radixSortIndexes } from "../../../node/base/radix-sort.ts";
import { finishSteps } from "../../../node/base/steps.ts";
import { prefixOf } from "../../../node/engine/trees/key-search.ts";
import { budget } from "../../support/random-budget.ts";

function sortKeys(keys: readonly Buffer[]) {
  const compare = (one: number, other: number) =>
    Buffer.compare(keys[one] as Buffer, keys[other] as Buffer) || one - other;
  const wordAt = (index: number, depth: number) => {
    const key = keys[index] as Buffer;
    return prefixOf(key, 4 * depth, key.length) | 0;
  };
  return { steps: radixSortIndexes(keys.length, { compare, wordAt }), compare };
}

test("radix sort matches a comparison sort, even with equal keys, trailing zeros and long common prefixes", async () => {
  const shape = fc.record({
    seed: fc.nat(),
    count: fc.oneof(fc.nat(100), fc.nat(6000)),
    prefixBytes: fc.constantFrom(0, 3, 9, 62, 80),
    alphabet: fc.constantFrom([0], [0, 1], [0, 127, 128, 255], [...Array(256).keys()]),
    maxBytes: fc.constantFrom(1, 5, 12),
  });
  await fc.assert(
    fc.property(shape, ({ seed, count, prefixBytes, alphabet, maxBytes }) => {
      const random = new Prng(seed);
      const draw = () => alphabet[random.nextUint32() % alphabet.length] as number;
      const keys = Array.from({ length: count }, () =>
        Buffer.from([
          ...Buffer.alloc(prefixBytes, 200),
          ...Array.from({ length: random.nextUint32() % (maxBytes + 1) }, draw),
        ]),
      );
      const { steps, compare } = sortKeys(keys);
      expect(finishSteps(steps).join()).toBe([...keys.keys()].sort(compare).join());
    }),
    { numRuns: budget(40) },
  );
});

test("radix sort reads at most 4096 key words before it yields", () => {
  let readCount = 0;
  const wordAt = (index: number) => {
    readCount++;
    return Math.imul(index, 0x9e3779b1);
  };
  const steps = radixSortIndexes(100_000, { wordAt, compare: (one, other) => one - other });
  let mostCount = 0;
  for (let isDone = false; !isDone; readCount = 0) {
    isDone = steps.next().done === true;
    mostCount = Math.max(mostCount, readCount);
  }
  expect(mostCount).toBeGreaterThan(0);
  expect(mostCount).toBeLessThanOrEqual(4096);
});

test("radix sort reads each key only once if the keys are equal and already in order", () => {
  let readCount = 0;
  const wordAt = () => {
    readCount++;
    return 0;
  };
  const sorted = finishSteps(radixSortIndexes(1000, { wordAt, compare: (one, other) => one - other }));
  expect([sorted[0], sorted[999], readCount]).toEqual([0, 999, 1000]);
});
