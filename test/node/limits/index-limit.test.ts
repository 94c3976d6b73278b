import { expect, test } from "vitest";
import { indexLimitBytes, recommendMemory } from "../../../node/limits/index-limit.ts";
import { memoryBudget } from "../../../node/limits/memory.ts";
import { isIndexMemoryLow } from "../../../node/meta/reports/index-report.ts";

const MIB = 2 ** 20;

test.each([
  [256, 0, 0],
  [640, 0, 0],
  [640, 0, 2],
  [640, 16, 0],
  [1600, 1024, 0],
  [32_768, 4096, 4],
])(
  "the recommended memory limit is high enough to clear the index memory warning (%i MiB, cache %i MiB, %i threads)",
  (mib, cacheMib, threads) => {
    const limitIn = (memoryBytes: number) => indexLimitBytes(memoryBudget(memoryBytes, cacheMib * MIB, threads));
    for (const share of [0.7, 1, 5]) {
      const neededBytes = share * limitIn(mib * MIB);
      const recommendedBytes = recommendMemory(neededBytes, cacheMib * MIB, threads);
      expect(recommendedBytes).toBeGreaterThan(mib * MIB);
      expect(recommendedBytes).toBeLessThan(5 * share * mib * MIB);
      expect(isIndexMemoryLow({ neededBytes, limitBytes: limitIn(recommendedBytes), recommendedBytes }, true)).toBe(
        false,
      );
    }
  },
);
