/** Two rounds of `make test-long PART=differential-modules`, one for each version of RESP. */

import { existsSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { dataCommands } from "../../../node/commands/registry.ts";
import { KVROCKS } from "../../bench/beyond-memory/servers.ts";
import { condaProgramPath, hasMicromamba, MICROMAMBA_ADVICE } from "../../support/conda.ts";
import { canRun } from "../../support/not-run.ts";
import { seeds } from "../../support/random-budget.ts";
import { ModuleComparison } from "./comparison.ts";
import { COMMAND_NAMES } from "./random-steps.ts";

const INSTALL_LIMIT_MS = 600_000;
const isAvailable = existsSync(condaProgramPath(KVROCKS, "kvrocks")) || hasMicromamba();

describe.runIf(canRun("rounds beside Kvrocks", isAvailable ? "" : MICROMAMBA_ADVICE))("comparison with Kvrocks", () => {
  let comparison: ModuleComparison;
  beforeAll(async () => {
    comparison = await ModuleComparison.start();
  }, INSTALL_LIMIT_MS);
  afterAll(() => comparison.stop());

  it.each(seeds({ first: 1, count: 2 }))(
    "random JSON and BF commands give the same replies and documents (seed %i)",
    async (seed) => {
      await comparison.run(seed);
      expect(comparison.total("compared")).toBeGreaterThan(0.85 * comparison.total("sent"));
      expect(comparison.total("withResult")).toBeGreaterThan(0.5 * comparison.total("sent"));
    },
  );

  it("the random rounds above compared at least one result of every command", () => {
    expect([...comparison.counts].filter(([, { withResult }]) => withResult === 0)).toEqual([]);
  });
});

it("the random rounds send every JSON and BF command that Kvrocks supports", () => {
  const names = new Set(dataCommands.map(({ name }) => name.replace(/\|.*/, "")));
  const unsent = [...names].filter((name) => /^(json|bf)\./.test(name) && !COMMAND_NAMES.includes(name));
  expect(unsent.toSorted()).toEqual(["bf.debug", "bf.loadchunk", "bf.scandump", "json.numpowby"]);
});
