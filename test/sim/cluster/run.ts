/** `make sim` and `make sim-mutants` (docs/TESTING.md). */

import { availableParallelism } from "node:os";
import { runJob } from "./jobs.ts";
import { MUTANTS } from "./mutants.ts";

const PROGRESS_EVERY = 250;
const first = readCount("FIRST", 1);
const count = readCount("SEEDS", 1000);
const mutant = process.env.MUTANT || undefined;
const story = process.env.STORY || undefined;

function readCount(name: string, usual: number): number {
  const value = Number(process.env[name] || usual);
  if (!Number.isSafeInteger(value) || value < 1) throw new Error(`${name} must be a whole number from 1 on`);
  return value;
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

function replayOf(seed: number, name: string | undefined): string {
  const told = story ?? MUTANTS[name ?? ""]?.story;
  return `make sim SEEDS=1 FIRST=${seed}${name ? ` MUTANT=${name}` : ""}${told ? ` STORY=${told}` : ""}`;
}

async function simulate(): Promise<boolean> {
  const share = Math.ceil(count / readCount("JOBS", availableParallelism()));
  const sum = { seeds: 0, failed: 0, cpuMs: 0, virtualMs: 0 };
  const counts = new Map<string, number>();
  const work = async (offset: number) => {
    for await (const result of runJob({
      first: first + offset,
      count: Math.min(share, count - offset),
      mutant,
      story,
      isTraced: count === 1,
    })) {
      sum.cpuMs += result.cpuMs;
      sum.virtualMs += result.virtualMs;
      for (const [what, more] of Object.entries(result.counts)) counts.set(what, (counts.get(what) ?? 0) + more);
      if (result.failure !== undefined) {
        sum.failed++;
        say(`FAILED ${result.failure} (${replayOf(result.seed, mutant)})`);
      }
      if (++sum.seeds % PROGRESS_EVERY === 0) say(`${sum.seeds} of ${count} seeds, ${sum.failed} failed`);
    }
  };
  await Promise.all(Array.from({ length: Math.ceil(count / share) }, (_, job) => work(job * share)));
  say(
    [...counts]
      .map(([what, total]) => `${what}: ${total}`)
      .sort()
      .join(", "),
  );
  const cost = `${Math.round(sum.cpuMs / count)} ms of CPU and ${(sum.virtualMs / count / 1000).toFixed(1)} virtual seconds`;
  say(`${count} seeds from ${first} on, ${sum.failed} failed; a seed took ${cost}`);
  return sum.failed === 0;
}

/** A seed that fails without the mutant, too, has not found it. */
async function find(name: string): Promise<boolean> {
  const story = MUTANTS[name]?.story;
  for await (const { seed, failure } of runJob({ first, count, mutant: name, story })) {
    if (!MUTANTS[name]?.foundBy.test(failure ?? "")) continue;
    const [control] = await Array.fromAsync(runJob({ first: seed, count: 1, story }));
    if (control?.failure !== undefined) continue;
    say(`found ${name}: ${failure} (${replayOf(seed, name)})`);
    return true;
  }
  say(`NOT FOUND in ${count} seeds: ${name}`);
  return false;
}

if (process.argv[2] === "mutants") {
  for (const name of mutant ? [mutant] : Object.keys(MUTANTS)) if (!(await find(name))) process.exitCode = 1;
} else if (!(await simulate())) process.exitCode = 1;
