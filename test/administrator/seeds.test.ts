/** A few fixed seeds of `make test-long PART=administrator`. The nightly run draws new ones. */

import { expect, test } from "vitest";
import { PIKA } from "../support/processes/program.ts";
import { describeResult, playSeeds } from "./seeds.ts";

const SEEDS = [1];

test("imports, restores and promotions keep their promises to a careless administrator", {
  timeout: 600_000,
}, async () => {
  const results = await playSeeds(SEEDS, { program: PIKA, jobs: SEEDS.length, patienceMs: 150_000 });
  const failed = results.filter(({ failure }) => failure !== undefined);
  expect(failed.length, failed.map((result) => describeResult(result)).join("\n\n")).toBe(0);
});
