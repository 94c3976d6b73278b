import { expect, test } from "vitest";
import { shareMemory } from "../../../../node/base/process/memory-limit.ts";
import { memoryBudget } from "../../../../node/limits/memory.ts";

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;

test.each([
  [8, 3, 240],
  [16, 3, 512],
  [16, 5, 512],
  [32, 3, 512],
])(
  "a machine of %i GB with %i nodes has enough memory budget to write and read a value of %i MiB",
  (machineGib, nodeCount, valueMib) => {
    const { commandBytes, replyBytes } = memoryBudget(shareMemory((3 / 4) * machineGib * GIB, nodeCount), 0);
    expect(Math.min(commandBytes, replyBytes) / MIB).toBeGreaterThan(valueMib);
  },
);

test("in a small container, three nodes get a quarter of the memory each, which leaves a quarter for the managers", () => {
  expect(shareMemory(2 * GIB, 3)).toBe(GIB / 2);
});
