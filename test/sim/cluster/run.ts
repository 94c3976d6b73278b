/**
 * The entry point of `make sim`, of its parts `named` and `ladder`, and of `make sim-mutants` (docs/TESTING.md#simulation).
 *
 *   STORY=synchronous   what a synchronous table guarantees in each kind of fault, with its time limits
 *   STORY=consistent    consistent tables under power cuts, clock jumps, stalled syncs and lost volumes
 *   STORY=ordered       compares KEYS, SCAN and the range commands with a model, under faults
 *   STORY=warming       warms caches before hand-overs, under faults
 *   STORY=approximate   the warming story with `keyCount: Approximate`, whose counts must become exact
 *   STORY=stubs         the warming story with stubs, bulk flushes and kept expiry entries, which are compared with the database
 *   STORY=cuts          checks the replies that clients get behind a lasting network cut
 *   STORY=receipts      a forwarded write runs once and gets its true reply, although its leader or link fails
 *
 * STORY=consistent/kill selects one story of a family.
 * MUTANT=name plants a mutant (mutants.ts), and CONTROL=1 only uses its cluster settings. `make sim-mutants` takes several names.
 * FULL_RATE_NODES=1 makes the nodes of every seed skip requests on idle links, as those of a large cluster do.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { present } from "../../../node/base/assert.ts";
import { runJob } from "./jobs.ts";
import { MUTANTS } from "./mutants.ts";

const SEEDS_FILE = new URL("mutant-seeds.json", import.meta.url);
const PROGRESS_EVERY = 250;
const first = readCount("FIRST", 1);
const count = readCount("SEEDS", 1000);
const mutant = process.env.MUTANT || undefined;
const isControl = process.env.CONTROL === "1";
const story = process.env.STORY || undefined;

function readCount(name: string, usual: number): number {
  const value = Number(process.env[name] || usual);
  if (!Number.isSafeInteger(value) || value < 1) throw new Error(`${name} must be a whole number from 1 on`);
  return value;
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

function replayOf(seed: number, name: string | undefined, reported: string | undefined): string {
  return `make sim SEEDS=1 FIRST=${seed}${name ? ` MUTANT=${name}` : ""}${reported ? ` STORY=${reported}` : ""}`;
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
      isControl,
      story,
      isTraced: count === 1,
    })) {
      sum.cpuMs += result.cpuMs;
      sum.virtualMs += result.virtualMs;
      for (const [what, more] of Object.entries(result.counts)) counts.set(what, (counts.get(what) ?? 0) + more);
      if (result.failure !== undefined) {
        sum.failed++;
        say(`FAILED ${result.failure} (${replayOf(result.seed, mutant, story)}${isControl ? " CONTROL=1" : ""})`);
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

/** Runs the stories of consistent tables, from the easiest to the hardest. `STORY` names the one to begin with. */
async function climb(): Promise<boolean> {
  const { LADDER } = await import("./consistent/scenarios.ts");
  return await runEach(LADDER.slice(Math.max(0, LADDER.indexOf(story ?? ""))));
}

async function runNamed(): Promise<boolean> {
  const { OTHER_STORIES } = await import("./scenarios.ts");
  return await runEach(OTHER_STORIES.map(({ name }) => name));
}

/** Runs a few seeds of each story, and returns whether all passed. Stops early if every seed of a story fails. */
async function runEach(stories: readonly string[]): Promise<boolean> {
  let isPassed = true;
  for (const rung of stories) {
    // This story simulates two hours, so one of its seeds takes as long as hundreds of others.
    const count = rung === "managersDownForHours" ? 1 : readCount("SEEDS", 6);
    const results = await Array.fromAsync(runJob({ first, count, mutant, story: rung }));
    const failed = results.filter(({ failure }) => failure !== undefined);
    say(`${rung}: ${failed.length} of ${count} failed`);
    for (const { seed, failure } of failed.slice(0, 3)) say(`  ${failure} (${replayOf(seed, mutant, rung)})`);
    if (failed.length === count) return false;
    isPassed &&= failed.length === 0;
  }
  return isPassed;
}

/**
 * Returns the first seed in the range that finds the mutant.
 * A seed that also fails without the mutant does not count. It shows a fault of its own, and so fails the run.
 */
async function search(name: string, range: { first: number; count: number }): Promise<number | undefined> {
  const { story, foundBy } = present(MUTANTS[name], `a mutant named ${name}`);
  for await (const { seed, failure } of runJob({ ...range, mutant: name, story })) {
    if (!foundBy.test(failure ?? "")) continue;
    const [control] = await Array.fromAsync(runJob({ first: seed, count: 1, mutant: name, isControl: true, story }));
    if (control?.failure === undefined) {
      say(`found ${name}: ${failure} (${replayOf(seed, name, story)})`);
      return seed;
    }
    say(`FAILED without a mutant: ${control.failure} (${replayOf(seed, name, story)} CONTROL=1)`);
    process.exitCode = 1;
  }
  return undefined;
}

/**
 * Returns whether every mutant is found. For each mutant, first tries the seed that found it last time.
 * A code change can alter what that seed does, so other seeds are searched if it no longer finds the mutant.
 * Newly found seeds are saved for the next run, except with CI=true.
 */
async function findMutants(): Promise<boolean> {
  const seeds: Record<string, number> = JSON.parse(readFileSync(SEEDS_FILE, "utf8"));
  const waiting = mutant?.split(" ") ?? Object.keys(MUTANTS);
  let isEachFound = true;
  const work = async () => {
    for (let name = waiting.shift(); name !== undefined; name = waiting.shift()) {
      const known = seeds[name];
      if (known !== undefined && (await search(name, { first: known, count: 1 })) !== undefined) continue;
      const seed = await search(name, { first, count });
      if (seed === undefined) {
        say(`NOT FOUND in ${count} seeds: ${name}`);
        isEachFound = false;
      } else if (process.env.CI !== "true") {
        seeds[name] = seed;
        const kept = Object.fromEntries(Object.keys(MUTANTS).map((one) => [one, seeds[one]]));
        writeFileSync(SEEDS_FILE, `${JSON.stringify(kept, undefined, 2)}\n`);
      }
    }
  };
  await Promise.all(Array.from({ length: readCount("JOBS", availableParallelism()) }, work));
  return isEachFound;
}

const run = { mutants: findMutants, ladder: climb, named: runNamed }[process.argv[2] ?? ""] ?? simulate;
if (!(await run())) process.exitCode = 1;
