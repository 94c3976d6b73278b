/** A process that runs the seeds of one job, and prints a line of JSON for each. */

// Validating the managers' messages takes a tenth of a run's time. Compiled schemas do the same work much faster.
import "zod/compile";
import type { Job } from "./jobs.ts";
import { MUTANTS, plant } from "./mutants.ts";

const { first, count, mutant, isControl, story, large, isTraced }: Job = JSON.parse(process.argv[2] ?? "");
if (mutant !== undefined && !isControl) plant(mutant);
const shape = MUTANTS[mutant ?? ""]?.story === story ? MUTANTS[mutant ?? ""]?.shape : undefined;
const { runSeed } = await import("./seed.ts");
const print = isTraced ? (line: string) => process.stderr.write(`${line}\n`) : undefined;
for (let seed = first; seed < first + count; seed++) {
  process.stdout.write(`${JSON.stringify(await runSeed(seed, { story: large ?? story, shape, print }))}\n`);
}
