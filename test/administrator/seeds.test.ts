/** A few fixed seeds of `make test-long PART=administrator`. The nightly run draws new ones. */

import { expect, test } from "vitest";
import { PIKA } from "../support/processes/program.ts";
import { describeResult, playSeeds } from "./seeds.ts";

/**
 * Seed 128 makes a planned switch and restores. Release 0.5.0 fails the others: it finishes although the target has lost
 * keys (2), and lets a second import delete the keys of the first (12).
 * A change to the steps or their weights gives these seeds other steps, so choose them again then.
 */
const SEEDS = [128, 2, 12];

test("imports, restores and promotions keep their promises to a careless administrator", {
  timeout: 600_000,
}, async () => {
  const results = await playSeeds(SEEDS, { program: PIKA, jobs: SEEDS.length, patienceMs: 150_000 });
  const failed = results.filter(({ failure }) => failure !== undefined);
  expect(failed.length, failed.map((result) => describeResult(result)).join("\n\n")).toBe(0);
});
