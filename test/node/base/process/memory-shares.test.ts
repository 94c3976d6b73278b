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
])("on a machine of %i GB with %i nodes a value of %i MiB can be set and read", (machineGib, nodeCount, valueMib) => {
  const { commandBytes, replyBytes } = memoryBudget(shareMemory((3 / 4) * machineGib * GIB, nodeCount), 0);
  expect(Math.min(commandBytes, replyBytes) / MIB).toBeGreaterThan(valueMib);
});

test("nodes share a small container equally with the managers", () => {
  expect(shareMemory(2 * GIB, 3)).toBe(GIB / 2);
});
