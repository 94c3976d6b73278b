/**
 * Runs one seed, inside the isolated namespaces that `runSealed` creates. If the seed has violations, this script prints them and
 * keeps the logs and the disks.
 */

import { endSealed, readSealedInput } from "../support/processes/sealed.ts";
import { type SwarmOptions, SwarmRun } from "./swarm-run.ts";

const run = new SwarmRun(readSealedInput<SwarmOptions>());
await run.run();
if (run.verdict.violations.length === 0) {
  await run.cluster.remove();
  endSealed("", 0);
} else {
  await run.cluster.keepDisks();
  endSealed(`${[...run.verdict.violations, `the logs are in ${run.cluster.directory}`].join("\n")}\n`, 1);
}
