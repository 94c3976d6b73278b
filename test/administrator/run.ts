/**
 * `make test-long PART=administrator ARGS="[flags] [seed…]"`: simulates an administrator's commands and the applications' writes.
 *
 * --count 40       how many seeds to run if none is named. The first is TEST_SEED, or else a random seed
 * --jobs 4         how many seeds run at once
 * --commit HASH    tests that commit's program. --program path/bin/pika tests another checkout or an installed release
 * --patience 120   the seconds after which a command counts as stuck
 * --verbose        also prints the steps of the seeds that pass
 *
 * A seed repeats its steps as long as its commands end in the same way. Every third seed has approximate tables, and makes their
 * counts too high before most steps. The test injects no faults into servers, and builds no chains of running imports.
 * To add an action, write a row in a file of steps/. Settings and rights are in setup.ts.
 *
 * Exceptions to the rules of invariants.ts
 * - Exit code 0: another client's write to the target may remain, if neither the counts nor the sample showed it.
 * - Consent to deletions, which is `--delete-extra` for an idle target and `--overwrite` for one in use: a resumed import cannot
 *   always notice earlier use, and some users cannot watch the target. A writer that was paused for 450 ms counts as idle.
 */

import { randomInt } from "node:crypto";
import { parseArgs } from "node:util";
import { seedOr } from "../support/random-budget.ts";
import { prepareProgram } from "../swarm/program.ts";
import { describeResult, playSeeds, type SeedResult } from "./seeds.ts";

const print = (text: string) => process.stdout.write(`${text}\n`);

function parseNumber(what: string, text: string, least = 1): number {
  if (/^\d{1,10}$/.test(text) && Number(text) >= least) return Number(text);
  throw new Error(`${what} is "${text}", and must be a whole number of at least ${least}`);
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      count: { type: "string", default: "40" },
      jobs: { type: "string", default: "4" },
      commit: { type: "string", default: "" },
      program: { type: "string", default: "" },
      patience: { type: "string", default: "120" },
      verbose: { type: "boolean", default: false },
    },
  });
  const first = seedOr(randomInt(1_000_000_000));
  const named = new Set(positionals.map((text) => parseNumber("a seed", text, 0)));
  const drawn = Array.from({ length: parseNumber("--count", values.count) }, (_, index) => first + index);
  const seeds = named.size > 0 ? [...named] : drawn;
  const [jobs, patienceMs] = [parseNumber("--jobs", values.jobs), 1000 * parseNumber("--patience", values.patience)];
  const flags = (["commit", "program"] as const).flatMap((name) => (values[name] ? [`--${name}`, values[name]] : []));
  const onResult = (result: SeedResult) =>
    print(describeResult(result.failure || values.verbose ? result : { ...result, trace: [] }, flags));
  const program = await prepareProgram({ path: values.program, commit: values.commit });
  const results = await playSeeds(seeds, { program: program.path, jobs, patienceMs, onResult }).finally(program.remove);
  const failed = results.filter(({ failure }) => failure !== undefined).map(({ seed }) => seed);
  print(`${seeds.length - failed.length} of ${seeds.length} seeds passed`);
  if (failed.length > 0) print(`failed: ${failed.join(" ")}`);
  return Math.min(failed.length, 1);
}

process.exitCode = await main().catch((error: Error) => {
  process.stderr.write(`administrator: ${error.message}\n`);
  return 2;
});
