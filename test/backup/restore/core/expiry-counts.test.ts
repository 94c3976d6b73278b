import assert from "node:assert";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { countOutliving, ExpiryCounts } from "../../../../backup/restore/core/expiry-counts.ts";
import { budget } from "../../../support/random-budget.ts";

const START_MS = 1_800_000_000_000;
const spanMs = fc.tuple(fc.nat(1000), fc.nat(22)).map(([count, shift]) => count * 2 ** shift);

test("the counts expect no key that has expired, and every key that is not about to", async () => {
  const check = (livesMs: number[], laterMs: number) => {
    let counts = new ExpiryCounts();
    for (const lifeMs of livesMs) {
      counts.add(START_MS + lifeMs, START_MS);
      counts = new ExpiryCounts(counts.save(START_MS));
    }
    const count = countOutliving(counts.save(START_MS), START_MS + laterMs);
    assert(count <= livesMs.filter((lifeMs) => lifeMs > laterMs).length);
    assert(count >= livesMs.filter((lifeMs) => lifeMs - Math.max(1024, lifeMs / 32) > laterMs).length);
  };
  await fc.assert(fc.property(fc.array(spanMs), spanMs, check), { numRuns: budget(200) });
});

test("the counts stay small during a restore of a day, whatever the keys' lives", () => {
  const counts = new ExpiryCounts();
  let mostCount = 0;
  for (let nowMs = START_MS; nowMs < START_MS + 86_400_000; nowMs += 3_600_000) {
    for (let lifeMs = 1; lifeMs < 2 ** 50; lifeMs *= 1.01) counts.add(nowMs + Math.ceil(lifeMs), nowMs);
    mostCount = Math.max(mostCount, counts.save(nowMs).length);
  }
  expect(mostCount).toBeLessThan(700);
});
