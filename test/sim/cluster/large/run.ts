/**
 * `make sim PART=large`: runs the steps of steps.ts on 100 nodes in three zones, with 4,096 slots of three replicas.
 * A run fails if a check fails or a measurement exceeds its limit. A run also prints real CPU times and message sizes.
 * It needs 9 GB of memory, and half an hour of CPU.
 *
 *   NODES=25 SLOTS=1024         the size; without SLOTS, about 40 slots for each node
 *   CONSISTENT=1                makes the table consistent
 *   STEPS="steady zoneSilent"   runs only these steps
 *   DETECTION=1                 `failover.detectionSeconds`
 *   MOVES=2                     `placement.maxConcurrentMoves`; 16 by default
 *   UNAVAILABLE=10              `update.maxUnavailable`; a third of the nodes by default
 *   FIRST=7 TRACE=1             sets the seed, and prints its trace
 */

import { runJob } from "../jobs.ts";
import { describeFigure } from "./figures.ts";
import type { LargeRun } from "./story.ts";

const AUDIT_EVERY = 256;
/** With the product's default of 2 concurrent moves, the step `growth` would take several times as long. */
const MAX_CONCURRENT_MOVES = 16;
const SLOTS_PER_NODE = 41;

function readCount(name: string, usual: number, least = 1): number {
  const value = Number(process.env[name] || usual);
  if (!Number.isSafeInteger(value) || value < least) throw new Error(`${name} must be a whole number from ${least} on`);
  return value;
}

const nodes = readCount("NODES", 100, 6);
const steps = process.env.STEPS ? process.env.STEPS.trim().split(/[\s,]+/) : undefined;
const large: LargeRun = {
  nodes,
  slots: readCount("SLOTS", 2 ** Math.round(Math.log2(SLOTS_PER_NODE * nodes))),
  consistency: process.env.CONSISTENT ? "Consistent" : "Asynchronous",
  steps,
  detectionMs: process.env.DETECTION ? 1000 * readCount("DETECTION", 1) : undefined,
  maxConcurrentMoves: readCount("MOVES", MAX_CONCURRENT_MOVES),
  maxUnavailable: process.env.UNAVAILABLE ? readCount("UNAVAILABLE", 2, 2) : undefined,
  auditEvery: AUDIT_EVERY,
  isReported: true,
};
const first = readCount("FIRST", 1);
process.stdout.write(
  `${nodes} nodes in 3 zones, ${large.slots} slots, ${large.consistency === "Consistent" ? "Consistent" : "Synchronous"}, seed ${first}\n`,
);
for await (const { failure, figures, counts } of runJob({ first, count: 1, large, isTraced: !!process.env.TRACE })) {
  const lines = [
    Object.entries(counts)
      .map(([what, count]) => `${what}: ${count}`)
      .join(", "),
    ...figures.map(describeFigure),
    failure === undefined ? "all checks passed" : `FAILED ${failure}`,
  ];
  process.stdout.write(`\n${lines.join("\n")}\n`);
  if (failure !== undefined || figures.some(({ value, floor = value, limit = floor }) => value > limit))
    process.exitCode = 1;
}
