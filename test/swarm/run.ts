/**
 * `make swarm`: looks for faults where features meet. Each seed draws a cluster, its tables and clients, and five steps, and runs
 * them under `pika up` in a network namespace with no route out. It needs root on Linux, with ip, nft, Redis, etcd and Go.
 *
 * SEEDS     how many seeds run; by default 10
 * FIRST     the first seed; by default a new one, and 1 with MUTANT. A seed repeats its plan, but not its timing.
 * PLAN=1    only prints the plans
 * WITH      forces choices, as in "kill large-value watch readonly leaders=Together backup=any edit:consistency standby cache".
 *           An unknown word lists all of them.
 * COMMIT    tests that commit's program, from the previous release on. PROGRAM=path/bin/pika tests one that is built already.
 * PATIENCE  the seconds after which a cluster counts as stuck; by default 60
 * MUTANT    `all`, or names from mutants.ts: plants these bugs, and reports which of them the seeds find
 * JOURNAL   with MUTANT, a file that records each run. The same command then resumes.
 *
 * A node with a narrow or lossy link, a slow or stalled disk, or little CPU may lose its slots, or keep them and fail commands.
 * Some clients time out and repeat their writes, and a queue worker that stops must lose no job.
 * A seed ends with restores if it has a backup, and otherwise with heavy writes that must succeed.
 *
 * Where to add a row
 * - for a field of a resource: plan/fields.ts
 * - for a command or a data type: clients/workloads.ts
 * - for a heavy write that a fault interrupts: clients/errands.ts
 * - for a fault: a file in faults/
 * - for a check: checks/checks.ts. Its test needs a history that fails the check.
 */

import { randomInt } from "node:crypto";
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { runSealed } from "../support/processes/sealed.ts";
import { buildChecker } from "./checks/porcupine.ts";
import { createEquipment } from "./cluster/node-limits.ts";
import type { Fault } from "./faults/fault.ts";
import { FAULTS } from "./faults/faults.ts";
import { searchMutants, type Trial } from "./mutant-search.ts";
import { MUTANTS, mutate } from "./mutants.ts";
import { parseForced } from "./plan/forced.ts";
import { describePlan, drawPlan, keepStages, type Stages } from "./plan/plan.ts";
import { buildProgram, prepareProgram } from "./program.ts";
import type { SwarmOptions } from "./swarm-run.ts";

const { WITH = "", COMMIT = "", PROGRAM = "", PLAN = "", MUTANT = "", JOURNAL = "" } = process.env;
const print = (text: string) => process.stdout.write(`${text}\n`);

function readNumber(name: string, fallback: number): number {
  const text = process.env[name] ?? "";
  if (text !== "" && !/^\d{1,10}$/.test(text)) throw new Error(`${name} is "${text}", and must be a whole number`);
  return text === "" ? fallback : Number(text);
}

/** Runs one seed. Returns its violations, or "" if the seed passes. */
async function runSeed(
  seed: number,
  rest: Pick<SwarmOptions, "program" | "stopsEarly">,
  stages?: Stages,
): Promise<string> {
  const whole = drawPlan(seed, parseForced(WITH));
  const plan = stages ? keepStages(whole, stages) : whole;
  print(describePlan(plan));
  await using cleanup = new AsyncDisposableStack();
  const needs = plan.steps.flatMap(({ fault }) => (FAULTS[fault] as Fault).needs ?? []);
  const options: SwarmOptions = {
    ...rest,
    plan,
    equipment: await createEquipment(needs, cleanup),
    checker: buildChecker(),
    patienceMs: 1000 * readNumber("PATIENCE", 60),
  };
  const { code, output } = await runSealed(join(import.meta.dirname, "sealed-seed.ts"), options);
  print(`seed ${seed}: ${code === 0 ? "passed" : "FAILED"}\n`);
  return code === 0 ? "" : output || `the seed's script exits with ${code}`;
}

async function runSeeds(seeds: readonly number[]): Promise<number> {
  const program = await prepareProgram({ path: PROGRAM, commit: COMMIT });
  const variables = Object.entries({ WITH, COMMIT, PROGRAM }).filter(([, value]) => value !== "");
  const failures: string[] = [];
  try {
    for (const seed of seeds) {
      const violations = await runSeed(seed, { program });
      const replay = [`make swarm SEEDS=1 FIRST=${seed}`, ...variables.map(([name, value]) => `${name}="${value}"`)];
      if (violations !== "") failures.push(`${replay.join(" ")}\n${violations.replace(/^(?=.)/gm, "  ")}`);
    }
  } finally {
    program.remove();
  }
  print([...failures, `${seeds.length - failures.length} of ${seeds.length} seeds passed`].join("\n"));
  return Math.min(failures.length, 1);
}

/**
 * Runs a seed with planted bugs, unless the JOURNAL file already has the result of that run. Each line of the journal is a JSON
 * array of a run's description and its violations.
 */
const trial: Trial = async (seed, names, stages) => {
  const run = `seed ${seed} with ${[...names, WITH].join(" ").trim()}${stages ? `, stages ${stages.join(" to ")}` : ""}`;
  const lines = JOURNAL !== "" && existsSync(JOURNAL) ? readFileSync(JOURNAL, "utf8").split("\n") : [];
  const known = new Map(lines.filter((line) => line !== "").map((line): [string, string] => JSON.parse(line))).get(run);
  if (known !== undefined) return known;
  print(run);
  const program = await buildProgram(mutate(names));
  const violations = await runSeed(seed, { program, stopsEarly: names.length === 1 }, stages).finally(program.remove);
  if (JOURNAL !== "") appendFileSync(JOURNAL, `${JSON.stringify([run, violations])}\n`);
  return violations;
};

/**
 * Reports which planted bugs the seeds find. Returns the exit code, which is 1 only if no planted bug explains a seed's failure.
 */
async function measure(seeds: readonly number[]): Promise<number> {
  if (COMMIT !== "" || PROGRAM !== "")
    throw new Error("MUTANT patches this checkout, so it excludes COMMIT and PROGRAM");
  const names = MUTANT === "all" ? Object.keys(MUTANTS) : MUTANT.split(/[\s,]+/);
  const { found, unexplained } = await searchMutants(names, seeds, trial);
  for (const name of names) {
    const { what, fix } = MUTANTS[name] ?? {};
    print(`${name}: ${found.has(name) ? `found by seed ${found.get(name)}` : "NOT found"} (${what}; fixed in ${fix})`);
  }
  if (unexplained.length > 0) print(`seeds that failed for another reason: ${unexplained.join(", ")}`);
  print(`${found.size} of ${names.length} planted bugs were found in ${seeds.length} seeds`);
  return Math.min(unexplained.length, 1);
}

try {
  const first = readNumber("FIRST", MUTANT === "" ? randomInt(1_000_000_000) : 1);
  const seeds = Array.from({ length: readNumber("SEEDS", 10) }, (_, index) => first + index);
  if (PLAN !== "") for (const seed of seeds) print(describePlan(drawPlan(seed, parseForced(WITH))));
  else process.exitCode = await (MUTANT === "" ? runSeeds(seeds) : measure(seeds));
} catch (error) {
  process.stderr.write(`swarm: ${(error as Error).message}\n`);
  process.exitCode = 2;
}
