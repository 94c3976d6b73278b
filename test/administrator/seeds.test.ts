/** A few fixed seeds of `make test-long PART=administrator`. The nightly run draws new ones. */

import { expect, test } from "vitest";
import { PIKA } from "../support/processes/program.ts";
import { describeResult, playSeeds } from "./seeds.ts";

/**
 * Seed 128 makes a planned switch and restores. Release 0.5.0 fails the others: it resumes into a used table (5), finishes while
 * the source takes locks (52), resumes from another database (262), and deletes the keys of a live application (315).
 * A change to the steps or their weights gives these seeds other steps, so choose them again then.
 */
const SEEDS = [128, 5, 52, 262, 315];

test("imports, restores and promotions keep their promises to a careless administrator", {
  timeout: 600_000,
}, async () => {
  const results = await playSeeds(SEEDS, { program: PIKA, jobs: SEEDS.length, patienceMs: 150_000 });
  const failed = results.filter(({ failure }) => failure !== undefined);
  expect(failed.length, failed.map((result) => describeResult(result)).join("\n\n")).toBe(0);
});
