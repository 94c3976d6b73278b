/** One round of `make test-long PART=differential` whose collections are large enough for write buffers. */

import { expect, onTestFinished, test } from "vitest";
import { hasMicromamba, MICROMAMBA_ADVICE } from "../support/conda.ts";
import { canRun } from "../support/not-run.ts";
import { Comparison } from "./comparison.ts";
import { LARGE_SEED } from "./round.ts";
import { FAKETIME_LIBRARY } from "./shared-clock.ts";

const hasClock = canRun("a large round", FAKETIME_LIBRARY ? "" : "libfaketime is not there: make test-tools");
const hasRelease = canRun("a large round beside Redis 7.4", hasMicromamba() ? "" : MICROMAMBA_ADVICE);

test.runIf(hasClock && hasRelease)("replies and keys match for large collections that have write buffers", async () => {
  const comparison = await Comparison.start("7.4");
  onTestFinished(() => comparison.stop());
  await comparison.run(LARGE_SEED);
  expect(await comparison.countWriteBuffers()).toBeGreaterThan(5);
});
