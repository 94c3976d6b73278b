import * as fc from "fast-check";
import { expect, test } from "vitest";
import { comesByChance, dealDeaths, deathsAt } from "./deaths.ts";

const anyWrites = fc.array(fc.constantFrom(..."abcdefghijklm", "demo/status", "delete pod"), { maxLength: 40 });

test("dealDeaths assigns each crash point to exactly one test run, within the limit of crashes per phase", async () => {
  const property = fc.property(
    fc.array(anyWrites, { minLength: 1 }),
    fc.integer({ min: 1, max: 4 }),
    (writes, most) => {
      const phases = writes.map(deathsAt);
      const runs = dealDeaths(phases, most);
      for (const [index, deaths] of phases.entries()) {
        const dealt = runs.map((run) => run[index] ?? []);
        expect(dealt.flat()).toHaveLength(2 * (writes[index]?.length ?? 0));
        expect(new Set(dealt.flat())).toEqual(new Set(deaths));
        for (const own of dealt) {
          const isRepeated = own.some((death) => death.occurrence > 1 && !comesByChance(death));
          expect(own.length).toBeLessThanOrEqual(isRepeated ? 1 : most);
        }
      }
    },
  );
  await fc.assert(property, { seed: 1 });
});
