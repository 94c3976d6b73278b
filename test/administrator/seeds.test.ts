/** A few fixed seeds of `make test-long PART=administrator`. The nightly run draws new ones. */

import { expect, test } from "vitest";
import { PIKA } from "../support/processes/program.ts";
import { describeResult, playSeeds } from "./seeds.ts";

/**
 * Seed 128 makes a planned switch to a standby, and restores a backup. The other seeds find bugs of release 0.5.0: with seed 2,
 * an import finishes although the target has lost keys, and with seed 12, a second import deletes the keys of the first.
 * Changing the steps or their weights changes what these seeds do, so choose new seeds after such a change.
 */
const SEEDS = [128, 2, 12];

test("imports, restores and promotions keep their promises to a careless administrator", {
  timeout: 600_000,
}, async () => {
  const results = await playSeeds(SEEDS, { program: PIKA, jobs: SEEDS.length, patienceMs: 150_000 });
  const failed = results.filter(({ failure }) => failure !== undefined);
  expect(failed.length, failed.map((result) => describeResult(result)).join("\n\n")).toBe(0);
});
