/**
 * Runs the seeds FIRST to FIRST + SEEDS - 1 of the standby simulation. Prints the seeds that fail, and exits with 1 if any do.
 */

import { messageOf } from "../../../node/base/errors.ts";
import { runStory } from "./story.ts";

const MAX_FAILED_SEEDS = 5;
const first = Number(process.env.FIRST ?? 1);
const count = Number(process.env.SEEDS ?? 1000);
const endings = new Map<string, number>();
let failedCount = 0;
for (let seed = first; seed < first + count && failedCount < MAX_FAILED_SEEDS; seed++) {
  try {
    const ending = (await runStory(seed)).promoted?.shortfall?.reason ?? "no shortfall";
    endings.set(ending, (endings.get(ending) ?? 0) + 1);
  } catch (error) {
    process.stdout.write(`seed ${seed}: ${messageOf(error)}\n`);
    failedCount++;
  }
}
if (failedCount > 0) process.exit(1);
const summary = [...endings].map(([ending, times]) => `${times} ${ending}`).join(", ");
process.stdout.write(`${count} seeds passed: ${summary}\n`);
